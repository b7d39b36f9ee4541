//! `enrolment/` in the state directory: Belay's own SSH key, and its records of the nodes. Backups do not include these files.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use belay_facts::{Destination, ErrorCode};
use belay_journal::durable;
use belay_policy::Enrolment;
use belay_runner::StateDir;

use crate::error::Error;

const FOLDER: &str = "enrolment";
const CONFIG: &str = "ssh_config";
const NODES: &str = "nodes.json";

#[derive(Clone, Debug)]
pub struct OwnKey(PathBuf);

/// Whether this login uses Belay's own key.
pub fn is_by_own_key(to: &Destination) -> bool {
    to.config().is_some_and(|config| Path::new(config).ends_with(Path::new(FOLDER).join(CONFIG)))
}

impl OwnKey {
    pub fn of(state: &StateDir) -> Self {
        let folder = state.path().join(FOLDER);
        Self(std::path::absolute(&folder).unwrap_or(folder))
    }

    pub fn path(&self, file: &str) -> String {
        self.0.join(file).display().to_string()
    }

    pub fn destination(&self, node: &str) -> Result<Destination, Error> {
        let to: Destination =
            format!("root@{node}").parse().map_err(|error| Error::refused(ErrorCode::InvalidInput, error))?;
        Ok(to.with_config(Some(self.path(CONFIG))))
    }

    /// A damaged file is an error, because treating it as empty would accept any host key.
    pub fn enrolment(&self) -> Result<Enrolment, Error> {
        let Some(text) = self.read(NODES)? else { return Ok(Enrolment::default()) };
        serde_json::from_str(&text).map_err(|error| {
            Error::refused(ErrorCode::StateDamaged, format!("{} is damaged: {error}", self.path(NODES)))
                .with_hint("remove it, and fetch all host keys again: belay auto enrol")
        })
    }

    /// OpenSSH's files are derived from the first file, so the next call repairs them after a power failure.
    pub fn keep(&self, enrolment: &Enrolment) -> Result<(), Error> {
        self.write(NODES, &serde_json::to_string_pretty(enrolment).map_err(Error::internal)?)?;
        self.write("known_hosts", &enrolment.known_hosts())?;
        self.write(CONFIG, &enrolment.ssh_config(&self.path("key"), &self.path("known_hosts")))
    }

    pub fn public_key(&self) -> Result<Option<String>, Error> {
        Ok(self.read("key.pub")?.map(|text| text.trim().to_owned()))
    }

    /// Generates the key unless it exists, and returns the public key.
    pub async fn make(&self, server: &str) -> Result<String, Error> {
        if !self.0.join("key").exists() || self.public_key()?.is_none() {
            let new = self.0.join("new");
            durable::remove_tree(&new).and_then(|()| durable::create_dir(&new, 0o700)).map_err(self.failed("new"))?;
            durable::remove(&self.0.join("key")).map_err(self.failed("key"))?;
            let (comment, file) = (format!("belay@{server}"), self.path("new/key"));
            let words = ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", &comment, "-f", &file].map(str::to_owned);
            belay_system::program::run(&words, "", Duration::from_secs(60)).await.map_err(|why| {
                Error::refused(ErrorCode::PreconditionFailed, format!("could not generate an SSH key: {why}"))
                    .with_hint("install the OpenSSH client: apt install openssh-client")
            })?;
            // ssh-keygen does not sync its files. The private key comes last, so its presence shows that both files are intact.
            for half in ["key.pub", "key"] {
                self.write(half, &std::fs::read_to_string(new.join(half)).map_err(self.failed(half))?)?;
            }
            durable::remove_tree(&new).map_err(self.failed("new"))?;
        }
        self.public_key()?.ok_or_else(|| Error::internal("the new SSH key is missing"))
    }

    /// Removes the private key first.
    pub fn remove(&self) -> Result<(), Error> {
        durable::remove(&self.0.join("key")).and_then(|()| durable::remove_tree(&self.0)).map_err(self.failed(""))
    }

    fn read(&self, file: &str) -> Result<Option<String>, Error> {
        match std::fs::read(self.0.join(file)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            read => Ok(Some(String::from_utf8_lossy(&read.map_err(self.failed(file))?).into_owned())),
        }
    }

    /// Skips the write if nothing has changed, as in most reconciliations, to avoid wearing out an SD card.
    fn write(&self, file: &str, text: &str) -> Result<(), Error> {
        if self.read(file)?.as_deref() == Some(text) {
            return Ok(());
        }
        durable::replace(&self.0.join(file), text.as_bytes(), 0o600).map_err(self.failed(file))
    }

    fn failed(&self, file: &str) -> impl Fn(io::Error) -> Error + use<> {
        let path = self.0.join(file);
        move |error| Error::refused(ErrorCode::of_io(&error), error).with_file(&path)
    }
}
