#!/usr/bin/env python3
"""Keeps one comment on a pull request up to date with the summary in the file that the argument names.

It is the last step of `action.yml`, and the only one that gets the token. It uses GitHub's REST API for issue comments:
https://docs.github.com/en/rest/issues/comments
"""

import hashlib
import itertools
import json
import os
import sys
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

PAGE_SIZE = 100
# GitHub refuses a comment of more than 65,536 characters.
MAX_CHARACTERS = 60_000


def call(method: str, path: str, body: str | None = None) -> Any:
    """Returns the API's response. `body` is the text of a comment."""
    data = None if body is None else json.dumps({"body": body}).encode()
    headers = {
        "Accept": "application/vnd.github+json",
        "Content-Type": "application/json",
        "X-GitHub-Api-Version": "2022-11-28",
    }
    request = urllib.request.Request(os.environ["GITHUB_API_URL"] + path, data, headers, method=method)
    request.add_unredirected_header("Authorization", f"Bearer {os.environ['TOKEN'].strip()}")
    with urllib.request.urlopen(request, timeout=30) as response:
        return json.load(response)


def own_login() -> str | None:
    """Returns the token's user; None for that of a workflow or an app, which has no user and comments as a bot."""
    try:
        return str(call("GET", "/user")["login"])
    except urllib.error.HTTPError as error:
        if error.code == 403:
            return None
        raise


def earlier_comment(comments: str, marker: str) -> int | None:
    """Returns the id of this job's comment. Anybody can copy the marker, so the author must fit too."""
    login = own_login()
    for page in itertools.count(1):
        found = call("GET", f"{comments}?per_page={PAGE_SIZE}&page={page}")
        for comment in found:
            author = comment["user"] or {}
            is_own = author.get("login") == login if login else author.get("type") == "Bot"
            if is_own and comment.get("body", "").startswith(marker):
                return int(comment["id"])
        if len(found) < PAGE_SIZE:
            break
    return None


def main() -> None:
    repository = os.environ["GITHUB_REPOSITORY"]
    job = f"{os.environ['GITHUB_SERVER_URL']}/{repository}/actions/runs/{os.environ['GITHUB_RUN_ID']}"
    marker = f"<!-- quorumbench {hashlib.sha256(os.environ['KEY'].encode()).hexdigest()[:16]} -->"
    path = Path(sys.argv[1])
    # Without a summary, an earlier verdict must not stay as that of this commit.
    summary = (path.read_text(encoding="utf-8") if path.exists() else "").strip() or "The benchmark has no result."
    if len(summary) > MAX_CHARACTERS:
        summary = summary[:MAX_CHARACTERS].rpartition("\n")[0] + "\n\nThe job's page has the rest."
    body = f"{marker}\n{summary}\n\nMeasured at {os.environ['COMMIT']} by [this job]({job})."
    comments = f"/repos/{repository}/issues/{os.environ['PULL_REQUEST']}/comments"
    try:
        if (earlier := earlier_comment(comments, marker)) is None:
            call("POST", comments, body)
        else:
            call("PATCH", f"/repos/{repository}/issues/comments/{earlier}", body)
    except OSError as error:
        # The verdict decides the job, also for a pull request from a fork, whose token can only read.
        print(f"::warning::cannot comment on the pull request ({error}); the token needs 'pull-requests: write'")


if __name__ == "__main__":
    main()
