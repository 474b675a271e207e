#!/usr/bin/env bash
# Builds a static program for this machine's architecture, and packs it with completions, man page and licences.
#
#   scripts/release.sh            leaves the archive and its checksum in target/dist
#   scripts/release.sh --test     also runs the program in an empty root, and on hosts without glibc; needs root and busybox
#
# The C library must have its static archive, as Debian's and Ubuntu's libc6-dev has.
set -euo pipefail
cd "$(dirname "$0")/.."
[ $# = 0 ] || [ "$*" = --test ] || { echo "usage: scripts/release.sh [--test]" >&2; exit 2; }

target=${CARGO_TARGET_DIR:-$PWD/target}
triple=$(rustc -vV | sed -n 's/^host: //p')
# With a target named, the flags do not reach macros and build scripts, which cannot be static.
# A static program cannot look `getrandom` up as it runs, and would need /dev/urandom without the second flag.
RUSTFLAGS="${RUSTFLAGS-} -C target-feature=+crt-static --cfg getrandom_backend=\"linux_getrandom\"" \
    CARGO_PROFILE_DIST_STRIP=debuginfo \
    cargo build --profile dist --locked --package quorumbench --bin quorumbench --target "$triple"
program=$target/$triple/dist/quorumbench

name=quorumbench-$("$program" -V | cut -d' ' -f2)-${triple%%-*}-linux
dist=$target/dist
rm -rf "${dist:?}/$name"
install -D "$program" "$dist/$name/bin/quorumbench"
install -D --mode=644 --target-directory="$dist/$name/share/doc/quorumbench" README.md LICENSE-MIT LICENSE-APACHE
share() { install -D --mode=644 /dev/stdin "$dist/$name/share/$1"; }
"$program" completions bash | share bash-completion/completions/quorumbench
"$program" completions zsh | share zsh/site-functions/_quorumbench
"$program" completions fish | share fish/vendor_completions.d/quorumbench.fish
"$program" man | share man/man1/quorumbench.1
cd "$dist"
tar --create --gzip --sort=name --owner=0 --group=0 --numeric-owner --file "$name.tar.gz" "$name"
sha256sum "$name.tar.gz" | tee "$name.tar.gz.sha256"
[ $# = 1 ] || exit 0

root=$(mktemp --directory "$dist/root.XXXXXX")
trap 'rm -rf "$root"' EXIT
tar --extract --file "$name.tar.gz" --strip-components=1 --directory "$root"
mkdir "$root/proc" "$root/dev"
short=(--quiet --set "transport=tcp,quic" --set protocol=raft --set rate=1000 --set duration=300ms --set repetitions=1)
chroot "$root" /bin/quorumbench run "${short[@]}"

# A host has a shell and its usual commands, but no library. The run copies the program there.
rm "$root/bin/quorumbench"
cp "$(command -v busybox)" "$root/bin"
chroot "$root" /bin/busybox --install /bin
cat >"$root/hosts.toml" <<END
reach = "unshare --mount sh -c 'mount --rbind /proc $root/proc; mount --rbind /dev $root/dev; HOME=/ PATH=/bin exec $(command -v chroot) $root /bin/sh' {host}"
hosts = [{ name = "a", address = "127.0.0.1" }, { name = "b", address = "127.0.0.1" }]
END
"$name/bin/quorumbench" run "${short[@]}" --hosts "$root/hosts.toml" --out "$root/results"
