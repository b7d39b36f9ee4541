use belay_facts::Span;
use belay_wire::{Reply, Request};
use serde_json::json;

use super::{Expectation, GateResult};
use crate::session::Session;

const TIMEOUT: Span = Span::seconds(3);

/// Does the cluster's DNS answer on the node? The helper asks the address of the service, so this tests kube-proxy as
/// well.
pub async fn ask(session: &mut Session, _: &Expectation) -> GateResult {
    let Some((server, name)) = session.dns_question() else {
        return GateResult::not_yet("the cluster has no DNS service");
    };
    let request = Request::Resolve { server: server.clone(), name: name.clone(), within: TIMEOUT };
    match session.ask_helper(&request, "ask the cluster's DNS", TIMEOUT + Span::seconds(15)).await {
        Ok(Reply::Resolved { addresses, answer }) => {
            let evidence = json!({ "server": server, "name": name, "addresses": addresses, "answer": answer });
            if addresses.is_empty() {
                GateResult::NotYet { says: format!("{server} did not resolve {name}: {answer}"), evidence }
            } else {
                GateResult::Yes { says: format!("{server} resolves {name}"), evidence }
            }
        }
        Ok(_) => GateResult::not_yet("the helper answered something else"),
        Err(error) => GateResult::not_yet(error),
    }
}
