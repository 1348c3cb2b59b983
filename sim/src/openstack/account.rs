//! The credentials of the simulated project.

use crate::rng::Rng;

/// What a client needs to be let in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SimAccount {
    /// The path under which Keystone answers.
    pub auth_path: &'static str,
    /// The region of every service.
    pub region: &'static str,
    /// An application credential's id, name and secret.
    pub application_credential_id: String,
    /// Its name.
    pub application_credential_name: &'static str,
    /// Its secret.
    pub application_credential_secret: String,
    /// The user whose it is.
    pub username: &'static str,
    /// The user's id.
    pub user_id: String,
    /// The user's password.
    pub password: String,
    /// The domain of the user and the project.
    pub domain: &'static str,
    /// The project.
    pub project: &'static str,
    /// The project's id.
    pub project_id: String,
}

impl SimAccount {
    pub(super) fn invent(rng: &mut Rng) -> Self {
        let mut id = || rng.uuid().simple().to_string();
        Self {
            auth_path: "/identity/v3",
            region: "RegionOne",
            application_credential_id: id(),
            application_credential_name: "harbour-maintenance",
            application_credential_secret: id(),
            username: "harbour-admin",
            user_id: id(),
            password: id(),
            domain: "Default",
            project: "harbour",
            project_id: id(),
        }
    }
}
