//! The user and the password of a run, and the settings in the variables of `etcdctl`.

use std::env;

use quorumbench_protocols::Settings;

use super::messages::AuthenticateRequest;
use crate::adapter::secret::{PASSWORD, user};

/// Returns the user with the password from the environment; `None` without a user. The password of `etcdctl` goes only to the
/// endpoints of `etcdctl`.
pub(crate) fn login(settings: &Settings) -> Result<Option<AuthenticateRequest>, String> {
    let Some(name) = user(settings) else { return Ok(None) };
    let is_same_cluster = variable(ENDPOINTS).is_some_and(|endpoints| settings.text("endpoints") == Ok(&endpoints));
    let theirs = etcdctl_login().filter(|(user, _)| is_same_cluster && user == name).and_then(|(_, password)| password);
    let password = theirs.or_else(|| env::var(PASSWORD).ok());
    let password =
        password.ok_or_else(|| format!("`etcd.user` needs a password: put it into the variable {PASSWORD}"))?;
    Ok(Some(AuthenticateRequest { name: name.into(), password }))
}

/// Returns the keys that the variables of `etcdctl` stand for, without the password.
pub(super) fn variables() -> Result<Vec<(&'static str, String)>, String> {
    let endpoints =
        variable(ENDPOINTS).ok_or(format!("the variable {ENDPOINTS} is not set; set it, or name the endpoints"))?;
    if endpoints.contains('@') {
        return Err(format!(
            "{ENDPOINTS} contains credentials, which would be stored with the results; put them into ETCDCTL_USER"
        ));
    }
    let is_plain = endpoints.to_ascii_lowercase().starts_with("http://");
    let files = [("ca", "ETCDCTL_CACERT"), ("cert", "ETCDCTL_CERT"), ("key", "ETCDCTL_KEY")];
    let files = files.into_iter().filter_map(|(key, name)| Some((key, variable(name).filter(|_| !is_plain)?)));
    let user = etcdctl_login().map(|(user, _)| ("user", user));
    Ok([("endpoints", endpoints)].into_iter().chain(files).chain(user).collect())
}

/// Returns the user of `etcdctl`, and the password if it has one. A colon ends the name only without a password of its own.
fn etcdctl_login() -> Option<(String, Option<String>)> {
    let (user, password) = (variable("ETCDCTL_USER")?, env::var("ETCDCTL_PASSWORD").ok().filter(|it| !it.is_empty()));
    Some(match user.split_once(':').filter(|_| password.is_none()) {
        Some((name, password)) => (name.into(), Some(password.into())),
        None => (user, password),
    })
}

fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|text| !text.trim().is_empty())
}

pub(crate) const ENDPOINTS: &str = "ETCDCTL_ENDPOINTS";
