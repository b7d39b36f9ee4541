//! What the rollback copy means for the world outside the datastore.

use belay_facts::Consequence::{DropsOut, RunsAgain};
use belay_steps::PutBack;

use super::back::abandoned;
use super::node::Node;

#[test]
fn a_put_back_names_a_cron_job_that_runs_again_and_an_agent_that_drops_out() {
    let node = Node::new();
    let schedule = |time: &str| {
        let cron_job = serde_json::json!({ "apiVersion": "batch/v1", "kind": "CronJob", "metadata": {}, "status": { "lastScheduleTime": time } });
        node.put("/registry/cronjobs/shop/bills", &cron_job.to_string());
    };
    schedule("2027-01-01T10:11:00Z");
    abandoned(&node);
    schedule("2027-01-02T10:11:00Z");
    node.put("/registry/minions/a1", r#"{"apiVersion":"v1","kind":"Node","metadata":{}}"#);
    let lost = node.prove(PutBack { seen: 7 }).lost;
    let consequences = Vec::from_iter(lost.iter().filter_map(|it| Some((it.name.as_str(), it.consequence.clone()?))));
    assert_eq!(consequences, [("bills", RunsAgain), ("a1", DropsOut)]);
}
