//! The conditions under which a description can measure a running cluster, of which it knows only the endpoints.

use quorumbench_config::spec::Point;
use quorumbench_config::spec::parsing::logins::announces_login;
use quorumbench_config::spec::parsing::template::Template;
use quorumbench_protocols::SettingError;

use super::description::{Description, Wire};
use super::http::api::{HttpApi, HttpRequest, NUMBER, OF_KEY, OF_VALUE};
use super::placeholders::{ENDPOINTS, FOLDER, HERE, OF_ACCESS, OF_DRIVER, OF_ENDPOINT, SECRET};
use crate::adapter::SystemSettings;
use crate::adapter::secret::{PASSWORD, password, user};
use crate::adapter::tls::has_tls;

impl Description {
    /// Refuses a point that this description cannot measure, or one with a key that would have no effect.
    pub(crate) fn accepts_endpoints(&self, point: &Point) -> Result<(), SettingError> {
        let refuse = |why: &str| Err(SettingError::new(ENDPOINTS, why));
        if self.has_own_wire() && !point.endpoints_path().is_empty() {
            return refuse(
                "ends with a path; write only HOST:PORT, since paths and databases are part of the description",
            );
        }
        if self.http().is_some_and(|api| api.delete.is_none()) {
            return refuse(
                "names a running cluster, from which the description cannot remove the run's keys; add a request below \
                 `[http]`, as in `delete = \"DELETE /kv/{key}\"`",
            );
        }
        let headers = self.http().into_iter().flat_map(|api| &api.headers);
        if let Some(name) = self.needed_templates().flat_map(Template::placeholders).find(|name| !self.is_known(name)) {
            return refuse(&unknown_placeholder(name));
        }
        if let Some(name) =
            headers.flat_map(Template::placeholders).find(|&name| name != SECRET && !self.is_known(name))
        {
            return refuse(&unknown_placeholder(name));
        }
        self.check_access(point)?;
        match point.changed_settings().into_iter().find(|(name, _)| self.is_setting(name) && !self.clients_use(name)) {
            Some((name, _)) => Err(SettingError::new(
                name,
                "reaches only members that the run starts; with `endpoints`, leave it out and configure the cluster itself",
            )),
            None => Ok(()),
        }
    }

    /// Refuses a password that is missing, or that a header cannot have.
    pub(crate) fn check_password(&self, point: &Point) -> Result<(), String> {
        match password() {
            _ if self.http().is_none() => Ok(()),
            Some(password) if password.contains(char::is_control) => {
                Err(format!("the variable {PASSWORD} has a control character, which no header can have"))
            }
            None if user(&point.settings).is_some() => {
                Err(format!("`{}.user` needs a password: put it into the variable {PASSWORD}", self.name))
            }
            _ => Ok(()),
        }
    }

    /// Returns whether a client would send a login that anyone can read on a connection without TLS.
    pub(crate) fn reveals_password(&self, point: &Point) -> bool {
        if self.driver.is_some() {
            return password().is_some() && !self.has_challenge_response;
        }
        if let Some(database) = self.database() {
            return database.sends_password(&SystemSettings::of(point));
        }
        let is_sent = self.http().is_some() && (self.clients_use(SECRET) || user(&point.settings).is_some());
        is_sent && password().is_some() || !self.written_logins().is_empty()
    }

    /// Lists the logins other than `{secret}` in the headers, queries and bodies of its requests, without a scheme such as `Bearer`.
    pub(super) fn written_logins(&self) -> Vec<String> {
        let Some(api) = self.http() else { return Vec::new() };
        let headers = api.headers.iter().filter(|header| header.placeholders().all(|name| name != SECRET));
        let mut fields: Vec<String> = headers.map(Template::to_text).collect();
        let requests = [&api.put, &api.get].into_iter().chain(&api.stale_get).chain(&api.delete).chain(&api.status);
        for template in requests.chain(&api.setup).flat_map(HttpRequest::templates) {
            fields.extend(template.to_text().split(['?', '&', ',', '{', '}']).map(str::to_owned));
        }
        let login = |field: &String| {
            let (name, value) = field.split_once([':', '='])?;
            let last_word = value.split([' ', '"']).rfind(|word| !word.is_empty())?;
            announces_login(name.trim_matches([' ', '"'])).then(|| last_word.to_owned())
        };
        fields.iter().filter_map(login).collect()
    }

    /// Returns whether the status tells the leader of a running cluster.
    pub(crate) fn tells_running_leader(&self) -> bool {
        self.http().is_none_or(|api| {
            let mut templates = api.status.iter().flat_map(HttpRequest::templates).chain(&api.patterns.leads);
            api.status.is_some() && templates.all(|template| template.placeholders().all(|name| self.is_known(name)))
        })
    }

    /// Refuses endpoints, certificates and a user that would not reach the cluster.
    fn check_access(&self, point: &Point) -> Result<(), SettingError> {
        let has_user = user(&point.settings).is_some();
        let mut headers = self.http().into_iter().flat_map(|api| &api.headers);
        if has_user && headers.any(|header| header.to_text().to_ascii_lowercase().starts_with("authorization:")) {
            return Err(SettingError::new(
                "user",
                "adds the header Authorization, which the description has too; leave one out",
            ));
        }
        if self.driver.is_none() {
            if has_user && matches!(self.wire, Wire::Lines) {
                return Err(SettingError::new(
                    "user",
                    "needs authentication, which `lines` lacks; use a client certificate",
                ));
            }
            return Ok(());
        }
        let has_addresses = self
            .lists
            .iter()
            .any(|list| self.clients_use(&list.name) && list.item.placeholders().all(|name| self.is_known(name)));
        let has_cert = point.system_text("cert").is_some();
        for (name, is_needed) in [
            (ENDPOINTS, !has_addresses),
            ("user", has_user),
            ("ca", has_tls(point)),
            ("cert", has_cert),
            ("key", has_cert),
        ] {
            if is_needed && !self.clients_use(name) {
                let reason = format!("does not reach the driver; pass it {{{name}}} in the description");
                return Err(SettingError::new(name, reason));
            }
        }
        Ok(())
    }

    /// Lists the templates without which no command can be sent, except the headers.
    fn needed_templates(&self) -> impl Iterator<Item = &Template> {
        self.driver.iter().flatten().chain(self.http().into_iter().flat_map(HttpApi::command_templates))
    }

    /// Returns whether a placeholder reaches the clients of a running cluster, also through a list.
    fn clients_use(&self, name: &str) -> bool {
        let uses = |name: &str| {
            let of_status = self.http().into_iter().flat_map(|api| {
                api.status.iter().flat_map(HttpRequest::templates).chain(&api.patterns.leads).chain(&api.headers)
            });
            self.needed_templates().chain(of_status).flat_map(Template::placeholders).any(|each| each == name)
        };
        uses(name)
            || self.database().is_some_and(|database| database.settings().iter().any(|setting| setting.name == name))
            || self.lists.iter().any(|list| uses(&list.name) && list.item.placeholders().any(|each| each == name))
    }

    /// Returns whether a placeholder has a value for a running cluster.
    fn is_known(&self, name: &str) -> bool {
        let groups: [&[&str]; 6] = [&OF_ENDPOINT, &OF_ACCESS, &OF_DRIVER, &OF_KEY, &OF_VALUE, &[HERE, FOLDER, NUMBER]];
        groups.iter().any(|group| group.contains(&name))
            || self.is_setting(name)
            || self.lists.iter().any(|list| list.name == name)
    }

    fn is_setting(&self, name: &str) -> bool {
        self.settings.iter().any(|(own, _)| own == name)
    }
}

impl HttpApi {
    /// Lists the templates of the commands' requests and responses.
    fn command_templates(&self) -> impl Iterator<Item = &Template> {
        let requests = [&self.put, &self.get].into_iter().chain(&self.stale_get).chain(&self.delete);
        let patterns = [&self.patterns.found, &self.patterns.refused, &self.patterns.error];
        requests.flat_map(HttpRequest::templates).chain(patterns.into_iter().flatten())
    }
}

fn unknown_placeholder(name: &str) -> String {
    if name == SECRET {
        return format!(
            "names a running cluster, whose password would show in a URL or in a list of processes; write {{{SECRET}}} only in \
             `http.headers`, or let the driver read the variable {PASSWORD}"
        );
    }
    format!(
        "names a running cluster, for which the description's {{{name}}} has no value; a driver can have {{{ENDPOINTS}}}, and a \
         request {{client}}"
    )
}
