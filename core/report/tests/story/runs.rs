//! The runs for which the tests make reports.

use belay_engine::{EndState, Event, FaultKind, Halt, ProbeState, RollbackCause, Verdict};
use belay_plan::{GateName, Reached, StepKind};
use serde_json::{Value, json};

use super::{Story, answer, fault, proof, within_a_minor};

pub fn committed() -> Story {
    let mut story = Story::begin();
    story.forward(StepKind::Cleanup);
    let stop = story.began("n1.stop");
    story.measured(&[(stop + 200, 8_120)]);
    story.end(EndState::Committed, "all health checks passed throughout the soak");
    story
}

/// The API is ready, but the kubelet never starts.
pub fn kubelet_no() -> Story {
    let mut story = Story::begin();
    story.forward(StepKind::Gate);
    let gate = "n1.gate";
    story.intent(gate);
    for name in [GateName::Identity, GateName::Invocation, GateName::Readyz] {
        story.now += 700;
        let (says, evidence) = answer(name);
        story.gate(gate, name, Verdict::Yes, says, evidence, 700);
    }
    story.now += 30_000;
    let says = "The node's lease was not renewed within 30 s of the start, although the API server is ready.";
    let evidence = json!({"lease_renewed": false, "since_ready": "30s", "readyz": "ok", "unit": "active",
        "containerd": "never opened its socket", "log": ["containerd.log, last line 16:41:34"]});
    story.gate(gate, GateName::Kubelet, Verdict::No, says, evidence, 30_000);
    let fault = fault(FaultKind::GateNo, &format!("kubelet: {says}"), None);
    story.outcome(gate, 32_100, Value::Null, Some(fault.clone()));
    story.turn(Reached::Started, Some(gate), &format!("n1.gate: kubelet: {says}"), Some(fault));
    story.back();
    let (stop, back) = (story.began("n1.stop"), story.began("n1.back.stop"));
    story.measured(&[(stop + 200, 8_120), (back + 150, 7_910)]);
    story.end(EndState::Restored, &format!("n1.gate: kubelet: {says}"));
    story
}

/// The coordinator is killed at the gates, and the guard of the node goes back.
pub fn guarded(says: &str) -> Story {
    let mut story = Story::begin();
    story.forward(StepKind::Gate);
    story.intent("n1.gate");
    story.now += 500_000;
    story.generation = 8;
    story.event(Event::Resumed { by: "root".into(), belay: "0.1.0".into(), back: false });
    let cause = RollbackCause::new(belay_facts::ErrorCode::Interrupted, says);
    story.event(Event::Turn { reached: Reached::Started, cause });
    story.back();
    story.measured(&[]);
    story.end(EndState::Restored, says);
    story
}

impl Story {
    /// All steps of the way back.
    fn back(&mut self) {
        self.done("n1.back.stop", 2_020);
        self.done("n1.back.put-back", 230);
        self.done("n1.back.start", 4_900);
        self.gates_yes("n1.back.gate", 11_800);
        self.done("n1.back.release", 120);
    }
}

pub fn unchanged() -> Story {
    let mut story = Story::begin();
    story.forward(StepKind::Stage);
    let message =
        "the artifact k3s of v1.36.3+k3s1 has digest sha256:0000, the plan pins another: nothing was executed";
    let refused = fault(FaultKind::Refused, message, Some("download it again, or use another mirror with `--mirror`"));
    story.fails("n1.stage", 8_200, refused.clone());
    let why = format!("n1.stage: {message}");
    story.turn(Reached::Prepared, Some("n1.stage"), &why, Some(refused));
    story.done("n1.back.release", 90);
    story.measured(&[]);
    story.end(EndState::Unchanged, &why);
    story
}

pub fn needs_human() -> Story {
    let mut story = Story::begin();
    story.forward(StepKind::Start);
    let late = fault(FaultKind::Deadline, "K3s did not become ready within 120 s", None);
    story.fails("n1.start", 120_000, late.clone());
    story.turn(Reached::Started, Some("n1.start"), "n1.start: K3s did not become ready within 120 s", Some(late));
    story.done("n1.back.stop", 2_020);
    let human = "the token in the configuration does not match the token that the stored datastore was written with";
    story.fails(
        "n1.back.put-back",
        40,
        fault(FaultKind::Human, human, Some("restore the previous token in config.yaml")),
    );
    let stop = story.began("n1.stop");
    story.measured(&[(stop + 200, 125_000)]);
    let last = story.records.last_mut().unwrap();
    if let Event::Measured { outages, .. } = &mut last.event {
        outages[0].to = None;
    }
    story.end(EndState::NeedsHuman, &format!("n1.back.put-back: {human}"));
    story
}

/// The coordinator is killed in the swap, and nobody resumes the run.
pub fn open() -> Story {
    let mut story = Story::begin();
    story.forward(StepKind::Swap);
    story.intent("n1.swap");
    story
}

/// The coordinator is killed in the swap. On the next morning the run is resumed and commits.
pub fn resumed() -> Story {
    let mut story = open();
    story.generation = 8;
    story.now += 9 * 3_600_000;
    story.event(Event::Resumed { by: "mara@laptop".to_owned(), belay: "0.1.1".to_owned(), back: false });
    let says = "the new binary is in place".to_owned();
    story.event(Event::Probed { step: "n1.swap".to_owned(), state: ProbeState::Done, proof: proof("n1.swap"), says });
    story.event(Event::Note { says: "K3s was down for 9 h while the run was interrupted".to_owned() });
    story.done("n1.start", 5_230);
    story.gates_yes("n1.gate", 12_400);
    story.gates_yes("n1.soak", 60_020);
    story.done("n1.commit", 210);
    story.measured(&[]);
    story.end(EndState::Committed, "all health checks passed throughout the soak");
    story
}

pub fn refused_at_the_stop() -> Story {
    let mut story = Story::begin();
    story.forward(StepKind::Stop);
    let refused = fault(FaultKind::Refused, "the cordon is gone", None);
    story.fails("n1.stop", 60, refused.clone());
    story.turn(Reached::Stopped, Some("n1.stop"), "n1.stop: the cordon is gone", Some(refused));
    story.done("n1.back.swap-back", 200);
    story.done("n1.back.start", 25);
    story.gates_yes("n1.back.gate", 11_800);
    story.done("n1.back.release", 120);
    story.end(EndState::Restored, "n1.stop: the cordon is gone");
    story
}

/// The new version never becomes ready, so there is one long outage until the old version runs again.
pub fn never_ready() -> Story {
    let mut story = Story::begin();
    story.forward(StepKind::Start);
    let late = fault(FaultKind::Deadline, "K3s did not become ready within 120 s", None);
    story.fails("n1.start", 120_000, late.clone());
    story.turn(Reached::Started, Some("n1.start"), "n1.start: K3s did not become ready within 120 s", Some(late));
    story.back();
    let stop = story.began("n1.stop");
    story.measured(&[(stop + 200, 131_000)]);
    story.end(EndState::Restored, "n1.start: K3s did not become ready within 120 s");
    story
}

/// A user asks for the old version during the soak.
pub fn asked_back() -> Story {
    let mut story = Story::begin();
    story.forward(StepKind::Soak);
    story.intent("n1.soak");
    story.now += 12_000;
    story.turn(Reached::Started, None, "belay rollback by mara@laptop", None);
    story.back();
    let (stop, back) = (story.began("n1.stop"), story.began("n1.back.stop"));
    story.measured(&[(stop + 200, 8_120), (back + 150, 7_910)]);
    story.end(EndState::Restored, "belay rollback by mara@laptop");
    story
}

/// A user halts the run during the soak. The release is not at fault.
pub fn halted(halt: &Halt) -> Story {
    let mut story = Story::begin();
    story.forward(StepKind::Soak);
    let refused = halt.fault("the soak was not finished");
    let message = refused.message.clone();
    story.fails("n1.soak", 12_000, refused.clone());
    let why = format!("n1.soak: {message}");
    story.turn(Reached::Started, Some("n1.soak"), &why, Some(refused));
    story.back();
    let (stop, back) = (story.began("n1.stop"), story.began("n1.back.stop"));
    story.measured(&[(stop + 200, 8_120), (back + 150, 7_910)]);
    story.end(EndState::Restored, &why);
    story
}

/// Class binary: the kubelet never starts, and only the binary is put back.
pub fn swapped_back() -> Story {
    let mut story = back_to_old_binary(Story::with_plan(within_a_minor()));
    story.gates_yes("n1.back.gate", 11_800);
    story.done("n1.back.release", 120);
    finished(story)
}

/// Class binary fails: the old version does not work with the data of the new one, so the stopped copy is put back.
pub fn fell() -> Story {
    let mut story = back_to_old_binary(Story::with_plan(within_a_minor()));
    let says = "A test write to the datastore could not be read back";
    let gate = "n1.back.gate";
    story.intent(gate);
    story.gate(gate, GateName::Datastore, Verdict::No, says, json!({"read-back": false}), 900);
    let no = fault(FaultKind::GateNo, &format!("gate datastore: {says}."), None);
    story.outcome(gate, 1_000, Value::Null, Some(no.clone()));
    let cause = RollbackCause::of_fault(gate, &no);
    story.event(Event::Turn { reached: Reached::SwappedBack, cause });
    story.done("n1.back2.stop", 2_020);
    story.done("n1.back2.put-back", 230);
    story.done("n1.back2.start", 4_900);
    story.gates_yes("n1.back2.gate", 11_800);
    story.done("n1.back2.release", 120);
    finished(story)
}

/// Up to the start of the old version, for class binary.
fn back_to_old_binary(mut story: Story) -> Story {
    story.forward(StepKind::Gate);
    story.intent("n1.gate");
    let says = "The node's lease was not renewed within 30 s of the start";
    story.now += 30_000;
    story.gate("n1.gate", GateName::Kubelet, Verdict::No, says, json!({"lease_renewed": false}), 30_000);
    let no = fault(FaultKind::GateNo, &format!("gate kubelet: {says}."), None);
    story.outcome("n1.gate", 30_100, Value::Null, Some(no.clone()));
    story.turn(Reached::Started, Some("n1.gate"), &format!("n1.gate: {}", no.message), Some(no));
    story.done("n1.back.stop", 2_020);
    story.done("n1.back.swap-back", 70);
    story.done("n1.back.start", 4_900);
    story
}

/// Adds the outages and the end of the run.
fn finished(mut story: Story) -> Story {
    let (stop, back) = (story.began("n1.stop"), story.began("n1.back.stop"));
    story.measured(&[(stop + 200, 8_120), (back + 150, 7_910)]);
    let why = "n1.gate: gate kubelet: The node's lease was not renewed within 30 s of the start.";
    story.end(EndState::Restored, why);
    story
}
