//! Nova v2.1: servers and reboots.

use chrono::{DateTime, TimeDelta, Utc};
use http::Method;
use serde_json::{Value, json};
use windlass_sim_common::machine_daemon::PowerCycle;
use windlass_sim_common::world::json::text;

use super::protocol::{ServiceError, ServiceRequest, ServiceResponse};
use super::state::{CloudKind, CloudOwner, CloudState, Rebooting, seconds};

/// How long a server reports rebooting: until its guest has shut down and restarted.
const SOFT: TimeDelta = TimeDelta::seconds(25);
/// The same without a guest shutdown.
const HARD: TimeDelta = TimeDelta::seconds(10);

pub(super) fn answer(
    state: &mut CloudState,
    request: &ServiceRequest<'_>,
) -> Result<ServiceResponse, ServiceError> {
    let ["v2.1", "servers", path @ ..] = request.path else {
        return Err(no_such_path());
    };
    match (path, request.method) {
        ([], &Method::GET) => list(state, request, brief),
        (["detail"], &Method::GET) => list(state, request, whole),
        ([id], &Method::GET) => {
            Ok(ServiceResponse::new(200, json!({ "server": whole(known(state, id)?, request) })))
        }
        ([id, "action"], &Method::POST) => act(state, id, request),
        ([id, "os-instance-actions"], &Method::GET) => {
            known(state, id)?;
            let actions = state.actions.get(*id).cloned().unwrap_or_default();
            Ok(ServiceResponse::new(200, json!({ "instanceActions": actions.0 })))
        }
        ([id, "os-instance-actions", request_id], &Method::GET) => {
            known(state, id)?;
            let found = state
                .actions
                .get(*id)
                .and_then(|all| all.0.iter().find(|action| action["request_id"] == *request_id));
            let missing = || {
                ServiceError::new(
                    404,
                    "itemNotFound",
                    format!("Action for request_id {request_id} on instance {id} not found"),
                )
            };
            Ok(ServiceResponse::new(200, json!({ "instanceAction": found.ok_or_else(missing)? })))
        }
        _ => Err(no_such_path()),
    }
}

fn no_such_path() -> ServiceError {
    ServiceError::new(404, "itemNotFound", "The resource could not be found.")
}

fn known<'s>(state: &'s CloudState, id: &str) -> Result<&'s Value, ServiceError> {
    let missing =
        || ServiceError::new(404, "itemNotFound", format!("Instance {id} could not be found."));
    state.get(CloudKind::Server, id).ok_or_else(missing)
}

fn list(
    state: &CloudState,
    request: &ServiceRequest<'_>,
    show: impl Fn(&Value, &ServiceRequest<'_>) -> Value,
) -> Result<ServiceResponse, ServiceError> {
    let name = request.value("name").unwrap_or_default();
    let status = request.value("status").unwrap_or_default().to_uppercase();
    let fits = |server: &&Value| {
        matches(name, text(server, "/name"))
            && (status.is_empty() || text(server, "/status") == status)
    };
    let mut found: Vec<&Value> = state.all(CloudKind::Server).filter(fits).collect();
    if let Some(marker) = request.value("marker") {
        let missing =
            || ServiceError::new(400, "badRequest", format!("marker [{marker}] not found"));
        let at = found.iter().position(|server| server["id"] == marker).ok_or_else(missing)?;
        found.drain(..=at);
    }
    let limit = request.value("limit").and_then(|limit| limit.parse::<usize>().ok());
    let more = limit.is_some_and(|limit| found.len() > limit);
    found.truncate(limit.unwrap_or(usize::MAX));
    let mut body =
        json!({ "servers": found.iter().map(|server| show(server, request)).collect::<Vec<_>>() });
    if let (true, Some(limit), Some(last)) = (more, limit, found.last()) {
        let href = format!(
            "{}{}?limit={limit}&marker={}",
            request.base,
            request.whole_path,
            text(last, "/id")
        );
        body["servers_links"] = json!([{ "rel": "next", "href": href }]);
    }
    Ok(ServiceResponse::new(200, body))
}

/// Matches a name against a regular expression. Supports only `^`, `$`, `.*` and literals.
fn matches(pattern: &str, name: &str) -> bool {
    let (pattern, from_start) =
        pattern.strip_prefix('^').map_or((pattern, false), |rest| (rest, true));
    let (pattern, to_end) = pattern.strip_suffix('$').map_or((pattern, false), |rest| (rest, true));
    let pattern = pattern.replace('\\', "");
    let mut rest = name;
    for (nth, part) in pattern.split(".*").enumerate() {
        let found = if nth == 0 && from_start {
            rest.starts_with(part).then_some(0)
        } else {
            rest.find(part)
        };
        let Some(at) = found else { return false };
        rest = &rest[at + part.len()..];
    }
    !to_end || rest.is_empty() || pattern.ends_with(".*")
}

fn brief(server: &Value, request: &ServiceRequest<'_>) -> Value {
    json!({ "id": server["id"], "name": server["name"], "links": links(server, request) })
}

fn whole(server: &Value, request: &ServiceRequest<'_>) -> Value {
    let mut shown = server.clone();
    shown["links"] = links(server, request);
    shown
}

fn links(server: &Value, request: &ServiceRequest<'_>) -> Value {
    let at = |path: &str| format!("{}/compute/{path}/{}", request.base, text(server, "/id"));
    json!([
        { "rel": "self", "href": at("v2.1/servers") },
        { "rel": "bookmark", "href": at("servers") },
    ])
}

fn act(
    state: &mut CloudState,
    id: &str,
    request: &ServiceRequest<'_>,
) -> Result<ServiceResponse, ServiceError> {
    let server = known(state, id)?;
    let kind = text(request.body, "/reboot/type").to_uppercase();
    let is_soft = match kind.as_str() {
        "SOFT" => true,
        "HARD" => false,
        _ => {
            return Err(ServiceError::new(
                400,
                "badRequest",
                "Invalid input for field/attribute type.",
            ));
        }
    };
    let doing = text(server, "/OS-EXT-STS:task_state");
    if is_soft && !doing.is_empty() {
        let message = format!("Cannot 'reboot' instance {id} while it is in task_state {doing}");
        return Err(ServiceError::new(409, "conflictingRequest", message));
    }
    let node = text(server, "/name").to_owned();
    let (task, status, takes) = if is_soft {
        ("rebooting", "REBOOT", SOFT)
    } else {
        ("rebooting_hard", "HARD_REBOOT", HARD)
    };
    if let Some(server) = state.get_mut(CloudKind::Server, id) {
        server["OS-EXT-STS:task_state"] = json!(task);
        server["status"] = json!(status);
        server["updated"] = json!(seconds(request.now));
    }
    state.rebooting.insert(id.to_owned(), Rebooting { until: request.now + takes });
    let action = json!({
        "action": "reboot",
        "instance_uuid": id,
        "request_id": request.request_id,
        "message": null,
        "user_id": state.account.user_id,
        "project_id": state.account.project_id,
        "start_time": request.now.format("%Y-%m-%dT%H:%M:%S%.6f").to_string(),
    });
    state.actions.entry(id.to_owned()).or_default().0.insert(0, action);
    if state.owner(id) == Some(&CloudOwner::Cluster) {
        state.power_cycles.push(PowerCycle { node, hard: !is_soft });
    }
    Ok(ServiceResponse::empty(202))
}

impl CloudState {
    /// Completes the reboots that are due.
    pub(super) fn settle_servers(&mut self, now: DateTime<Utc>) {
        let over: Vec<String> = self
            .rebooting
            .iter()
            .filter(|(_, one)| one.until <= now)
            .map(|(id, _)| id.clone())
            .collect();
        for id in over {
            let until = self.rebooting.remove(&id).map_or(now, |one| one.until);
            if let Some(server) = self.get_mut(CloudKind::Server, &id) {
                server["OS-EXT-STS:task_state"] = Value::Null;
                server["status"] = json!("ACTIVE");
                server["updated"] = json!(seconds(until));
            }
        }
    }
}

/// A running server as Nova shows it.
pub(crate) fn server(
    id: &str,
    name: &str,
    cluster: &str,
    project: &str,
    address: &str,
    at: DateTime<Utc>,
) -> Value {
    let since = seconds(at);
    let metadata = if cluster.is_empty() {
        json!({})
    } else {
        json!({ "Name": name, "openshiftClusterID": cluster })
    };
    json!({
        "id": id,
        "name": name,
        "status": "ACTIVE",
        "tenant_id": project,
        "created": since,
        "updated": since,
        "metadata": metadata,
        "hostId": blake3::hash(id.as_bytes()).to_hex()[..56],
        "key_name": null,
        "progress": 0,
        "addresses": { "nodes": [{ "version": 4, "addr": address, "OS-EXT-IPS:type": "fixed" }] },
        "OS-EXT-STS:vm_state": "active",
        "OS-EXT-STS:task_state": null,
        "OS-EXT-STS:power_state": 1,
        "OS-EXT-AZ:availability_zone": "nova",
        "OS-DCF:diskConfig": "MANUAL",
        "OS-SRV-USG:launched_at": since,
        "OS-SRV-USG:terminated_at": null,
        "accessIPv4": "",
        "accessIPv6": "",
        "config_drive": "",
    })
}

#[cfg(test)]
mod tests {
    use super::matches;

    #[test]
    fn names_are_matched_as_expressions() {
        for (pattern, name, expected) in [
            ("", "worker-0", true),
            ("worker", "worker-0", true),
            ("^worker-1$", "worker-1", true),
            ("^worker-1$", "worker-10", false),
            ("^1", "worker-1", false),
            ("^w.*0$", "worker-0", true),
            ("r.*9", "worker-0", false),
        ] {
            assert_eq!(matches(pattern, name), expected, "{pattern} {name}");
        }
    }
}
