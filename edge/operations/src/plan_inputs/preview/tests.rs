use super::*;
use crate::story;
use crate::story::Story;

fn write_run(context: &Context, story: &Story) {
    let dir = context.state.run(&story.plan.id);
    let mut journal = dir.create(&story.plan.to_yaml().unwrap(), &story::facts("v1.35.4+k3s1", 3)).unwrap();
    for record in &story.records {
        journal.append(record).unwrap();
    }
}

#[test]
fn only_committed_upgrades_of_the_same_node_are_measured() {
    let temp = tempfile::tempdir().unwrap();
    let context = Context::silent(temp.path());
    let facts = story::facts("v1.35.4+k3s1", 3);
    assert!(measured_runs(&context, &facts).is_empty(), "the directory of runs is missing");
    let story = story::committed();
    write_run(&context, &story);
    let runs: Vec<String> = measured_runs(&context, &facts).into_iter().map(|run| run.run).collect();
    assert_eq!(runs, std::slice::from_ref(&story.plan.id));

    let mut another = facts.clone();
    another.nodes[0].name = "n2".to_owned();
    assert!(measured_runs(&context, &another).is_empty(), "the run was on another node");
    let mut another = facts.clone();
    another.cluster.as_mut().unwrap().id = "another".to_owned();
    assert!(measured_runs(&context, &another).is_empty(), "the run was on another cluster");

    // A damaged run is skipped.
    std::fs::write(context.state.run(&story.plan.id).journal_path(), "broken\n").unwrap();
    assert!(measured_runs(&context, &facts).is_empty());
}

#[test]
fn a_run_that_went_back_is_not_measured() {
    let temp = tempfile::tempdir().unwrap();
    let context = Context::silent(temp.path());
    write_run(&context, &story::kubelet_no());
    assert!(measured_runs(&context, &story::facts("v1.35.4+k3s1", 3)).is_empty());
}
