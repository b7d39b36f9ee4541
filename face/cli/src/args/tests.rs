use clap::CommandFactory;

use super::*;

fn parse(line: &str) -> Result<Args, clap::Error> {
    Args::try_parse_from(line.split(' '))
}

#[test]
fn clap_accepts_the_declarations() {
    Args::command().debug_assert();
}

#[test]
fn plan_needs_a_target_and_plan_show_needs_none() {
    let Command::Plan(new) = parse("belay plan --to stable").unwrap().command else { panic!("no plan") };
    assert!(new.verb.is_none() && new.make.to.as_deref() == Some("stable"));
    let Command::Plan(shown) = parse("belay plan show plan.yaml").unwrap().command else { panic!("no plan") };
    assert!(matches!(shown.verb, Some(PlanCommand::Show { plan }) if plan == "plan.yaml"));
    assert!(parse("belay plan --to stable show plan.yaml").is_err());
    // No other option stands in for the target.
    for line in ["belay plan", "belay plan -o plan.yaml", "belay plan --soak 5s", "belay upgrade --yes"] {
        let error = parse(line).unwrap_err();
        assert!(error.exit_code() == 2 && error.to_string().contains("--to"), "{line}: {error}");
    }
}

#[test]
fn the_default_way_back_is_keep() {
    let way_back = |line: &str| match parse(line).unwrap().command {
        Command::Plan(PlanVerb { make, .. }) | Command::Upgrade(UpgradeArgs { plan: make, .. }) => make.way_back,
        other => panic!("{other:?}"),
    };
    assert_eq!(way_back("belay plan --to stable"), WayBack::Keep);
    assert_eq!(way_back("belay plan --to stable --way-back binary"), WayBack::Binary);
    assert_eq!(way_back("belay upgrade --to stable --way-back keep"), WayBack::Keep);
    assert!(parse("belay upgrade --to stable --way-back untouched").is_err());
}

#[test]
fn check_reads_objects_only_with_the_option() {
    let objects = |line: &str| match parse(line).unwrap().command {
        Command::Check(args) => args.objects,
        other => panic!("{other:?}"),
    };
    assert_eq!(objects("belay check"), None);
    assert_eq!(objects("belay check --objects --to stable"), Some(Objects::Latest));
    assert_eq!(objects("belay check --objects=now"), Some(Objects::Now));
    // Saved facts cannot be read again.
    assert!(parse("belay check --objects --facts facts.json").is_err());
}

#[test]
fn a_rollback_takes_yes_like_an_upgrade() {
    let parsed = parse("belay rollback r1 --discard-writes-since 2026-11-23T16:40:02Z --yes").unwrap();
    assert!(matches!(parsed.command, Command::Rollback(args) if args.discard.yes));
}

#[test]
fn every_command_and_option_has_a_help_text() {
    fn check_help_texts(command: &clap::Command) {
        for verb in command.get_subcommands().filter(|verb| verb.get_name() != "help") {
            assert!(verb.get_about().is_some(), "{} has no help text", verb.get_name());
            for argument in verb.get_arguments() {
                assert!(argument.get_help().is_some(), "{} {} has no help text", verb.get_name(), argument.get_id());
            }
            check_help_texts(verb);
        }
    }
    check_help_texts(&Args::command());
}
