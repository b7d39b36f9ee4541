//! Verifies an approval. OpenSSH checks its signature, and this module checks that its terms cover this node and this binary.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use belay_facts::Digest;
use belay_wire::{APPROVAL_NAMESPACE, APPROVERS, ApprovalTerms, Approve, Fault, SignedApproval};

use super::inspect::public_part;
use crate::backups::known_runs::ensure_run_name;
use crate::facts::discovery::Installation;
use crate::files::command::{run, run_with_input};
use crate::files::fault::{Attempt as _, refused};
use crate::files::memory_file::MemoryFile;
use crate::files::node_paths::NodePaths;
use crate::node::approval::{Accepted, approval_is_missing, has_run_here, not_approved};

const WITHIN: Duration = Duration::from_secs(20);

/// Returns the approver, or `None` if the run needs none on this node.
pub(crate) fn approve(places: &NodePaths, request: &Approve) -> Result<Option<String>, Fault> {
    ensure_run_name(&request.run)?;
    if !places.needs_approval() {
        return Ok(None);
    }
    let found = Installation::find(places)?;
    let installed = found.as_ref().and_then(|found| found.unit.program()).map(PathBuf::from);
    if request.restores && has_run_here(places, request.binary, installed) {
        return Ok(None);
    }
    let signed = request.signed.as_deref().ok_or_else(|| approval_is_missing(request.binary, request.restores))?;
    let signed =
        SignedApproval::read(signed).map_err(|why| not_approved(format!("the approval is not valid: {why}")))?;
    let approver = signer(places, &signed)?;
    let found =
        found.ok_or_else(|| refused("this node has no K3s, so it cannot verify that the approval applies to it"))?;
    if let Some(other) = other_subject(places, &found, &signed.terms, request.binary) {
        return Err(not_approved(format!("the approval of {approver} is for {other}")));
    }
    let accepted = Accepted { id: signed.id(), approver, binary: request.binary, until: signed.terms.until };
    accepted.ensure_usable(places, &request.run)?;
    if request.keep {
        accepted.keep(places, &request.run)?;
    }
    Ok(Some(accepted.approver))
}

/// Describes what the terms cover instead, if they do not cover this binary on this node.
fn other_subject(places: &NodePaths, found: &Installation, terms: &ApprovalTerms, binary: Digest) -> Option<String> {
    let read = |file: &str| fs::read_to_string(found.data_dir.join(file)).ok();
    let own = if found.role == belay_facts::NodeRole::Agent { None } else { read("server/tls/server-ca.crt") };
    let ca = own.or_else(|| read("agent/server-ca.crt")).map(|pem| Digest::of(public_part(&pem).as_bytes()));
    if ca != Some(terms.ca) {
        Some(format!("another cluster, {}", terms.cluster))
    } else if !terms.nodes.contains(&found.node_name(places)) {
        Some(format!("other nodes: {}", terms.nodes.join(", ")))
    } else {
        (!terms.binaries.contains(&binary)).then(|| format!("a different binary ({}); this one is {binary}", terms.to))
    }
}

/// The name that the file of approvers has for the key of the signature.
fn signer(places: &NodePaths, signed: &SignedApproval) -> Result<String, Fault> {
    let in_memory = |text: &str| MemoryFile::with(text.as_bytes()).attempt(|| "the approval could not be verified");
    let (approvers, signature) = (in_memory(&read_approvers(places)?)?, in_memory(&signed.signature)?);
    let ssh_keygen = |verb: &str| {
        let mut command = Command::new("ssh-keygen");
        command.args(["-Y", verb, "-f"]).arg(approvers.path()).arg("-s").arg(signature.path());
        command
    };
    let needs_openssh = |fault| Fault { hint: Some("install OpenSSH 8.2 or later on the node".to_owned()), ..fault };
    let principals = run(&mut ssh_keygen("find-principals"), WITHIN).attempt(|| "the approval could not be verified");
    let principals = principals.map_err(needs_openssh)?;
    let Some(approver) = principals.stdout.lines().next().filter(|_| principals.status.success()) else {
        let error_line = principals
            .stderr
            .lines()
            .next()
            .unwrap_or_default()
            .replace(&approvers.path().display().to_string(), APPROVERS);
        return Err(not_approved(format!("no key in {APPROVERS} has signed the approval (ssh-keygen: {error_line})")));
    };
    let mut verify = ssh_keygen("verify");
    verify.args(["-n", APPROVAL_NAMESPACE, "-I", approver]);
    let verified = run_with_input(&mut verify, in_memory(&signed.text)?.into_file(), WITHIN);
    let verified = verified.attempt(|| "the approval could not be verified")?;
    if !verified.status.success() {
        let error_line = verified
            .stderr
            .lines()
            .next()
            .unwrap_or_default()
            .replace(&approvers.path().display().to_string(), APPROVERS);
        let why = format!(
            "the approval was changed after {approver} signed it, or that key is not allowed to approve (ssh-keygen: \
             {error_line})"
        );
        return Err(not_approved(why));
    }
    Ok(approver.to_owned())
}

/// The approvers file in a form that OpenSSH can read, even if it was saved by an editor on Windows.
fn read_approvers(places: &NodePaths) -> Result<String, Fault> {
    let (path, what) = (places.approvers(), || format!("{APPROVERS} could not be read"));
    let meta = fs::metadata(&path).attempt(what)?;
    if meta.uid() != rustix::process::geteuid().as_raw() || meta.mode() & 0o022 != 0 {
        let hint = Some(format!("on the node: chown root {APPROVERS} && chmod go-w {APPROVERS}"));
        return Err(Fault { hint, ..refused(format!("users other than root can modify {APPROVERS}")) });
    }
    let text = belay_config::decoded(&fs::read(&path).attempt(what)?);
    let text = text.ok_or_else(|| refused(format!("{APPROVERS} is neither UTF-8 nor UTF-16")))?;
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}
