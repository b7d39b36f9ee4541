//! `belay check`: lists the risks of an upgrade.
//!
//! Reads the facts of a node, saved facts, or only folders of manifests; judges them by the rules; and prints the
//! findings in the format that the user chose. Changes nothing on the node.

use std::path::Path;

use belay_checks::{ApiUser, Baseline, BundleMark, Finding, Severity, api_users, blocks, reaches_limit, table};
use belay_facts::{Facts, K3sVersion, ManifestFolder, NodeRole};
use belay_plan::Preview;
use belay_report::{CheckReport, Mark, check_junit, check_markdown, check_sarif, count};
use belay_runner::knowledge::Known;
use belay_runner::{Clock, Gathered, Kubeconfig, manifest_folder, trace_of_k3s};
use serde::Serialize;

use crate::args::{CheckArgs, FailOn, Output};
use crate::context::Context;
use crate::error::CommandError;
use crate::gathering::facts::{add_rehearsals, gather_facts_as, read_saved_facts};
use crate::given_file::read_given;
use crate::output;
use crate::planning::accepted::accepted_risks;
use crate::planning::components::learn_from_cache;
use crate::planning::findings::{print_notes, show_findings, show_notes};
use crate::planning::judge::{describe_open_run, judge, ladder_hints};
use crate::planning::own_checks::ask_file;
use crate::planning::preview::{make_preview, show_preview};
use crate::planning::target::{may_exist, target_release, unknown_release};
use crate::reaching::facts::{ask_for_lost_passwords, without_left_out};
use crate::reaching::link::node_name;
use crate::reaching::options::NodeOptions;
use crate::reaching::problem::Problem;
use crate::reaching::reach::{ReachedNode, reach_all, reach_each};

mod since;

pub async fn check(context: &Context, args: &CheckArgs, output: Output) -> Result<u8, CommandError> {
    if let Some(file) = &args.checks {
        return ask_file(context, file, output).await;
    }
    if let Some(run) = &args.since {
        return since::check_since(context, args, run, output).await;
    }
    let known_here = context.known()?;
    let knowledge = &known_here.knowledge;
    let policy = accepted_risks(&args.accept.accept, knowledge)?;
    let baseline = args.baseline.as_deref().map(read_baseline).transpose()?;
    let to = match &args.to {
        Some(to) => Some(target_release(to, &args.channels, knowledge).await?),
        None => None,
    };
    let folders = args.manifests.iter().map(|dir| manifest_folder(dir)).collect::<Result<Vec<_>, _>>()?;
    if let Some(empty) = folders.iter().find(|folder| folder.objects == 0 && folder.unread.is_empty()) {
        return Err(empty_folder(empty));
    }
    let options = NodeOptions::read(&args.nodes)?;
    let kubeconfig = args.kubeconfig.as_deref().map(Kubeconfig::read).transpose()?;
    let wants_cluster = !args.nodes.is_empty();
    let wants_node =
        context.node().is_some() || args.objects.is_some() || args.deep || kubeconfig.is_some() || wants_cluster;
    let only_folders = !wants_node && !folders.is_empty() && trace_of_k3s().is_none();
    let is_live = args.facts.is_none() && !only_folders && kubeconfig.is_none();
    let Gathered { mut facts, mut notes, holding, .. } = match &args.facts {
        Some(file) => Gathered {
            facts: read_saved_facts(file)?,
            notes: Vec::new(),
            holding: None,
            starting: None,
            is_waiting_useless: false,
        },
        None if only_folders => facts_without_node(),
        None => gather_facts_as(context.node(), args.objects, args.deep, kubeconfig.as_ref()).await?.ensure_up()?,
    };
    // With a node, a rule warns about a target that the tables lack. No rule does that for folders alone.
    if let Some(to) = to.as_ref().filter(|_| only_folders) {
        if !may_exist(to, knowledge) {
            return Err(unknown_release(to, knowledge));
        }
        if knowledge.releases.is_later_minor(to.minor) {
            notes.push(format!("what Kubernetes {} removes: it is newer than Belay's tables", to.minor_name()));
        }
    }
    if !folders.is_empty() {
        facts.manifests = Some(folders);
    }
    if args.facts.is_none() {
        add_rehearsals(&context.state, &mut facts);
    }
    // They are saved once now, in case that a node which the user has named does not answer.
    let save = |facts: &Facts| args.save_facts.as_ref().map_or(Ok(()), |file| write_json(file, "the facts", facts));
    save(&facts)?;
    let reached = if wants_cluster {
        reach_all(&options, &facts, context.node()).await?
    } else if is_live && has_other_nodes(&facts) {
        // The user did not ask for the other nodes, so the check goes on without them.
        let (reached, problems) = match reach_each(&options, &facts, context.node()).await {
            Ok(found) => found,
            Err(error) => {
                notes.push(format!("the other nodes were not judged: {}", error.message));
                Default::default()
            }
        };
        notes.extend(problems.iter().map(describe_unjudged));
        reached
    } else {
        Vec::new()
    };
    let reached: Vec<Reached> = reached.into_iter().map(|node| add_facts(&mut facts, node)).collect();
    if !reached.is_empty() {
        ask_for_lost_passwords(&mut facts, context.node()).await?;
        save(&facts)?;
    }
    let knowledge = &mut knowledge.clone();
    if let Some(to) = &to {
        learn_from_cache(context, &facts, to, knowledge);
    }
    let mut found = judge(&without_left_out(&facts, &options), to.clone(), &policy, knowledge)?;
    describe_open_run(&mut found, holding.as_ref());
    let preview = match &to {
        Some(to) => {
            // The preview is that of the server.
            let server = facts.nodes.first().and_then(|node| facts.of_node(&node.name));
            make_preview(context, server.as_ref().unwrap_or(&facts), &found, to, None)?
        }
        None => None,
    };
    if let Some(file) = &args.write_baseline {
        write_json(file, "the baseline", &Baseline::from_findings(&found))?;
    }
    let is_known = |finding: &Finding| baseline.as_ref().is_some_and(|baseline| baseline.knows(finding));
    let (known, findings): (Vec<Finding>, Vec<Finding>) = found.into_iter().partition(is_known);
    let limit = limit_of(args.fail_on.unwrap_or(FailOn::Block));
    let users = to.as_ref().map(|to| api_users(&facts, to, knowledge)).unwrap_or_default();
    let ladder = to.as_ref().filter(|_| blocks(&findings)).and_then(|to| ladder_hints(&facts, to, knowledge));
    let output_data = CheckOutput {
        to: to.as_ref(),
        findings: &findings,
        known: &known,
        notes: &notes,
        limit,
        ladder,
        preview,
        users: &users,
        facts: &facts,
        reached: &reached,
        judged_by: known_here,
        verbose: args.verbose,
    };
    output_data.print(output)?;
    Ok(u8::from(limit.is_some_and(|limit| reaches_limit(&findings, limit))))
}

/// The lowest severity that makes the check fail.
const fn limit_of(fail_on: FailOn) -> Option<Severity> {
    match fail_on {
        FailOn::Info => Some(Severity::Info),
        FailOn::Warn => Some(Severity::Warn),
        FailOn::Block => Some(Severity::Block),
        FailOn::Never => None,
    }
}

/// Everything that the output of a check may contain.
struct CheckOutput<'a> {
    to: Option<&'a K3sVersion>,
    findings: &'a [Finding],
    known: &'a [Finding],
    notes: &'a [String],
    limit: Option<Severity>,
    ladder: Option<Vec<String>>,
    preview: Option<Preview>,
    users: &'a [ApiUser],
    facts: &'a Facts,
    reached: &'a [Reached],
    judged_by: &'a Known,
    verbose: bool,
}

/// A node to which Belay could log in, if the cluster has several.
#[derive(Serialize)]
struct Reached {
    node: String,
    role: NodeRole,
    /// How Belay reaches it.
    at: String,
}

/// Adds what a node says about itself to the facts, so that the rules judge it, too.
fn add_facts(facts: &mut Facts, node: ReachedNode) -> Reached {
    facts.nodes.extend(node.inspected.map(|inspected| inspected.node));
    Reached { node: node.name, role: node.role, at: node_name(node.to.as_ref()) }
}

fn has_other_nodes(facts: &Facts) -> bool {
    facts.cluster.as_ref().is_some_and(|cluster| cluster.nodes.len() > 1)
}

/// The note about a node that the rules could not judge.
fn describe_unjudged(problem: &Problem) -> String {
    let next = problem.next.as_ref().map_or_else(String::new, |next| format!(". Next: {next}"));
    format!("{} was not judged: {}{next}", problem.node, problem.why.trim_end_matches('.'))
}

/// The knowledge by which Belay judged, for JSON. Other knowledge may lead to other findings about the same facts.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct JudgedBy<'a> {
    build_as_of: jiff::civil::Date,
    bundles: &'a [BundleMark],
    notes: &'a [String],
}

impl<'a> JudgedBy<'a> {
    fn of(known: &'a Known) -> Self {
        let Known { knowledge, notes } = known;
        Self { build_as_of: knowledge.build_as_of, bundles: &knowledge.bundles, notes }
    }
}

impl CheckOutput<'_> {
    fn print(&self, output: Output) -> Result<(), CommandError> {
        match output {
            Output::Json => {
                #[derive(Serialize)]
                struct Checked<'a> {
                    to: Option<&'a K3sVersion>,
                    findings: &'a [Finding],
                    known: &'a [Finding],
                    notes: &'a [String],
                    next: &'a [String],
                    users: &'a [ApiUser],
                    #[serde(skip_serializing_if = "<[Reached]>::is_empty")]
                    reached: &'a [Reached],
                    knowledge: JudgedBy<'a>,
                    preview: Option<&'a Preview>,
                    facts: &'a Facts,
                }
                let next = self.ladder.as_deref().unwrap_or_default();
                let Self { to, findings, known, notes, users, facts, reached, .. } = *self;
                let knowledge = JudgedBy::of(self.judged_by);
                let preview = self.preview.as_ref();
                output::json(&Checked { to, findings, known, notes, next, users, reached, knowledge, preview, facts })
            }
            Output::Text if self.facts.since.is_some() => {
                output::print(&belay_report::since_text(self.facts, self.findings, output::style()));
                print_notes(self.notes);
                Ok(())
            }
            Output::Text => {
                for Reached { node, at, .. } in self.reached {
                    output::print(&output::style().paragraph(Mark::Yes, &format!("{node} answers at {at}")));
                }
                // Other users cannot read the records of root, so they cannot know that there was no drill.
                let knows_drills =
                    self.facts.cluster.is_some() && self.facts.nodes.iter().any(|node| node.helper.uid == 0);
                output::print(&belay_report::past_rehearsals_text(self.facts, self.to, knows_drills, output::style()));
                output::print(&belay_report::known_text(self.known, output::style()));
                if let Some(objects) = &self.facts.objects {
                    output::print(&belay_report::objects_text(objects, self.facts.taken_at, output::style()));
                }
                for folder in self.facts.manifests.iter().flatten() {
                    output::print(&belay_report::folder_text(folder, output::style()));
                }
                if self.findings.is_empty() && !self.known.is_empty() {
                    let text = "nothing new was found. An upgrade still heeds the known findings.";
                    output::print(&output::style().paragraph(Mark::Yes, text));
                    show_notes(self.to, self.notes);
                } else {
                    show_findings(self.to, self.findings, self.notes, self.verbose);
                }
                output::print(&belay_report::api_users_text(self.users, output::style()));
                for hint in self.ladder.iter().flatten() {
                    output::print(&output::style().paragraph(Mark::Known, hint));
                }
                show_preview(self.preview.as_ref());
                Ok(())
            }
            Output::Junit | Output::Sarif | Output::Markdown => {
                let mut rules = table(&self.judged_by.knowledge);
                let has_objects = self.facts.objects.is_some();
                let has_manifests = self.facts.manifests.is_some();
                let only_folders = self.facts.has_only_manifests();
                let deep = self.facts.nodes.iter().any(|node| node.userland.is_some());
                rules.retain(|rule| {
                    (self.to.is_some() || !rule.needs_target)
                        && (has_objects || !rule.needs_objects)
                        && (has_manifests || !rule.needs_manifests)
                        && (deep || !rule.needs_deep)
                        && rule.needs_since == self.facts.since.is_some()
                        && (rule.needs_manifests || !only_folders)
                });
                let Self { to, findings, known, limit, users, .. } = *self;
                let report = CheckReport { to, findings, known, limit, users, rules: &rules };
                match output {
                    Output::Sarif => return output::json(&check_sarif(&report, env!("CARGO_PKG_VERSION"))),
                    Output::Markdown => output::print(&check_markdown(&report)),
                    _ => output::print(&check_junit(&report)),
                }
                Ok(())
            }
        }
    }
}

fn read_baseline(file: &Path) -> Result<Baseline, CommandError> {
    const WRITE: &str = "write one with: belay check --write-baseline FILE";
    let text = read_given(file, "the baseline", WRITE)?;
    Baseline::from_json(&text).map_err(|error| CommandError::refused(error).with_file(file).with_hint(WRITE))
}

fn write_json<T: Serialize>(file: &Path, what: &str, model: &T) -> Result<(), CommandError> {
    let text = serde_json::to_string_pretty(model).map_err(CommandError::internal)?;
    std::fs::write(file, text + "\n")
        .map_err(|error| CommandError::refused(format!("could not write {what} to {}: {error}", file.display())))
        .map_err(|error| error.with_hint("name a file that you may write, in an existing directory"))
}

/// The error for a folder without manifests. If Belay said that all is well, it would hide a wrong path.
fn empty_folder(folder: &ManifestFolder) -> CommandError {
    let ManifestFolder { dir, files, .. } = folder;
    let why = match files {
        0 => "it has no file that ends in .yaml, .yml or .json".to_owned(),
        _ => format!(
            "{} there, but none has an apiVersion",
            count(usize::try_from(*files).unwrap_or(usize::MAX), "file is", "files are")
        ),
    };
    CommandError::refused(format!("there is no manifest in {dir}: {why}"))
        .with_hint("name the folder with the manifests, or one file: --manifests DIR")
}

/// Empty facts, for a check of folders on a machine without K3s.
fn facts_without_node() -> Gathered {
    let facts = Facts::empty(Clock::of_this_machine().wall());
    let notes = vec!["a cluster: this machine has no K3s, so only the folders were judged".to_owned()];
    Gathered { facts, notes, holding: None, starting: None, is_waiting_useless: false }
}
