use super::*;
use tokio::io::{DuplexStream, duplex, split};

/// A link whose handshake is done, and the helper's end of it, on which the test writes the replies.
async fn linked() -> (Link, DuplexStream) {
    let (coordinator, mut helper) = duplex(64 * 1024);
    let (output, input) = split(coordinator);
    let hello =
        Reply::Hello { version: HELLO_VERSION, helper: "t".into(), boot_id: "b".into(), uid: 0, virtual_address: None };
    reply(&mut helper, &hello).await;
    let peer = Peer::Local { _child: None };
    (Link::shake_hands("n1", Box::new(input), Box::new(output), peer).await.unwrap(), helper)
}

async fn reply(helper: &mut DuplexStream, reply: &Reply) {
    let mut bytes = Vec::new();
    belay_wire::write_frame(&mut bytes, &Frame::Json(serde_json::to_vec(reply).unwrap())).unwrap();
    helper.write_all(&bytes).await.unwrap();
}

/// Such a mistake once journalled a put-back as done, with the proof of a stop.
#[tokio::test(start_paused = true)]
async fn a_late_answer_is_not_mistaken_for_the_answer_to_the_next_request() {
    let (mut link, mut helper) = linked().await;
    let silent = link.call(&Request::Inspect, "report its facts", Span::seconds(1), |_| {}).await.unwrap_err();
    assert!(matches!(silent, LinkError::Silent { .. }), "{silent}");
    reply(&mut helper, &Reply::Noted).await;
    let next = link.call(&Request::Credentials, "send credentials", Span::seconds(1), |_| {}).await.unwrap_err();
    assert!(matches!(next, LinkError::Channel { .. }), "{next}");
    assert!(link.is_broken());
}

#[tokio::test(start_paused = true)]
async fn after_a_fault_the_link_can_still_be_used() {
    let (mut link, mut helper) = linked().await;
    let fault = belay_wire::Fault::new(belay_wire::FaultKind::Refused, "no");
    reply(&mut helper, &Reply::Fault(fault)).await;
    let refused = link.call(&Request::Inspect, "report its facts", Span::seconds(1), |_| {}).await.unwrap_err();
    assert!(matches!(refused, LinkError::Fault(_)), "{refused}");
    reply(&mut helper, &Reply::Noted).await;
    assert!(matches!(link.call(&Request::Inspect, "x", Span::seconds(1), |_| {}).await, Ok(Reply::Noted)));
}

#[tokio::test(start_paused = true)]
async fn a_helper_with_another_version_of_the_protocol_is_refused() {
    let (coordinator, mut helper) = duplex(64 * 1024);
    let (output, input) = split(coordinator);
    let hello = Reply::Hello { version: 99, helper: "t".into(), boot_id: "b".into(), uid: 0, virtual_address: None };
    reply(&mut helper, &hello).await;
    let peer = Peer::Local { _child: None };
    let refused = Link::shake_hands("n1", Box::new(input), Box::new(output), peer).await;
    assert!(matches!(refused, Err(LinkError::Version { theirs: 99, .. })));
}
