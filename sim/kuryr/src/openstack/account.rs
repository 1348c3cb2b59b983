//! The credentials of the simulated project.

use windlass_sim_common::rng::Rng;

/// Client credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    /// Keystone's path.
    pub auth_path: &'static str,
    /// The region of every service.
    pub region: &'static str,
    /// An application credential's id, name and secret.
    pub application_credential_id: String,
    pub application_credential_name: &'static str,
    pub application_credential_secret: String,
    /// The credential's owner.
    pub username: &'static str,
    pub user_id: String,
    pub password: String,
    /// The domain of the user and the project.
    pub domain: &'static str,
    pub project: &'static str,
    pub project_id: String,
}

impl Account {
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
