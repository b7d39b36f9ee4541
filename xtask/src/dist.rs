//! `cargo xtask dist`: the files of a release, each proven before it is named in `sha256sums.txt`.

mod build;
mod deb;
mod elf;
mod licences;
mod rpm;
mod sbom;
mod tarball;
mod tree;

use std::path::{Path, PathBuf};
use std::process::Command;

use belay_facts::Digest;

use self::build::{MACHINES, Machine};
use self::elf::Elf;
use self::tree::{Pages, Tree};

/// Largest `belay-helper`, in bytes: it is uploaded to every node.
const MAX_HELPER: u64 = 12_000_000;

/// Largest `belay`, in bytes.
const MAX_BELAY: u64 = 35_000_000;

/// The oldest glibc on which `belay` starts: that of RHEL 8.
const GLIBC: (u32, u32) = (2, 28);

const USAGE: &str = "usage: cargo xtask dist [--out DIR] [amd64] [arm64] [armhf] | --of PROGRAMS DIR";

/// Builds both programs for each machine, proves their sizes and what they link, and writes tarballs, debs, rpms, SBOMs and sums to `--out`,
/// by default `packages` in cargo's target directory (its `dist` is cargo's own, named after the profile).
///
/// # Errors
/// With what could not be built, or which promise a built file breaks.
pub fn run(arguments: &[String]) -> Result<String, String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let own = Machine::own().ok_or("packages are not made on a machine that none is made for")?;
    if let [option, programs, out] = arguments
        && option == "--of"
    {
        return pack_built(&root, own, Path::new(programs), Path::new(out));
    }
    let (out, machines) = asked_for(arguments)?;
    let target_dir = sbom::Metadata::read(&root, own.target)?.target_directory();
    let out = out.unwrap_or_else(|| target_dir.join("packages"));
    let epoch = epoch(&root)?;

    // Every package has all helpers: whoever sits at a PC uploads them to other machines.
    let mut helpers = Vec::new();
    let mut said = String::new();
    for (machine, helper) in machines.iter().zip(build::helpers(&machines, &root, &target_dir)?) {
        let elf = Elf::read(&helper)?;
        promises_of_helper(&elf)?;
        said.push_str(&format!("{} {elf}\n", machine.debian));
        helpers.push((*machine, helper));
    }
    let mut built = Vec::new();
    for (machine, belay) in machines.iter().zip(build::coordinators(&machines, &root, &target_dir)?) {
        let elf = Elf::read(&belay)?;
        promises_of_belay(&elf)?;
        said.push_str(&format!("{} {elf}\n", machine.debian));
        built.push((*machine, belay, elf));
    }
    // Pages and completions are made by a program that runs here, and are the same for all.
    let runs = built.iter().find(|(machine, ..)| *machine == own);
    let (_, runs, _) =
        runs.ok_or_else(|| format!("manual pages are made by the program for {}: name it too", own.debian))?;
    let pages = Pages::of(&root, runs, &machines)?;
    replace_dir(&out)?;
    for (machine, belay, elf) in &built {
        let tree = Tree::of(&pages, *machine, belay, &helpers)?;
        package(&root, &out, (*machine, elf), &tree, epoch)?;
    }
    for (program, name) in helpers
        .iter()
        .find(|(machine, _)| *machine == own)
        .map(|(_, helper)| (helper, "belay-helper"))
        .into_iter()
        .chain([(runs, "belay")])
    {
        std::fs::copy(program, out.join(name))
            .map_err(|error| format!("could not copy {name} to {}: {error}", out.display()))?;
    }
    let sums = sums(&out)?;
    write(&out.join("sha256sums.txt"), sums.as_bytes())?;
    Ok(format!("{said}{}:\n{sums}", out.display()))
}

/// Packs programs that are built already, for a test of the package's layout.
fn pack_built(root: &Path, own: Machine, programs: &Path, out: &Path) -> Result<String, String> {
    let belay = programs.join("belay");
    let pages = Pages::of(root, &belay, &[own])?;
    let tree = Tree::of(&pages, own, &belay, &[(own, programs.join("belay-helper"))])?;
    replace_dir(out)?;
    package(root, out, (own, &Elf::read(&belay)?), &tree, epoch(root)?)?;
    let sums = sums(out)?;
    write(&out.join("sha256sums.txt"), sums.as_bytes())?;
    Ok(sums)
}

/// Where to, and for which machines: all of them, unless some are named.
fn asked_for(arguments: &[String]) -> Result<(Option<PathBuf>, Vec<Machine>), String> {
    let (mut out, mut machines) = (None, Vec::new());
    let mut words = arguments.iter();
    while let Some(word) = words.next() {
        if word == "--out" {
            out = Some(PathBuf::from(words.next().ok_or(USAGE)?));
        } else {
            machines.push(MACHINES.into_iter().find(|machine| machine.debian == word).ok_or(USAGE)?);
        }
    }
    if machines.is_empty() {
        machines.extend(MACHINES);
    }
    Ok((out, machines))
}

/// The files of one machine.
fn package(root: &Path, out: &Path, (machine, belay): (Machine, &Elf), tree: &Tree, epoch: u64) -> Result<(), String> {
    let version = env!("CARGO_PKG_VERSION");
    let name = format!("belay-{version}-{}-linux", machine.kernel);
    tarball::write(out, &name, tree, epoch)?;
    deb::write(out, (version, machine.debian), tree, belay, epoch)?;
    rpm::write(out, version, machine, epoch)?;
    let metadata = sbom::Metadata::read(root, machine.target)?;
    write(&out.join(format!("{name}.cdx.json")), sbom::render(&metadata, version)?.as_bytes())
}

/// What docs/performance.md promises of the helper.
fn promises_of_helper(helper: &Elf) -> Result<(), String> {
    let mut broken = Vec::new();
    if helper.size > MAX_HELPER {
        broken.push(format!("belay-helper has {} bytes; at most {MAX_HELPER} are promised", helper.size));
    }
    if !helper.is_static() {
        broken.push(format!("belay-helper is not static: {helper}"));
    }
    if broken.is_empty() { Ok(()) } else { Err(broken.join("\n")) }
}

/// What it promises of `belay`.
fn promises_of_belay(belay: &Elf) -> Result<(), String> {
    let mut broken = Vec::new();
    if belay.size > MAX_BELAY {
        broken.push(format!("belay has {} bytes; at most {MAX_BELAY} are promised", belay.size));
    }
    if belay.glibc.is_some_and(|needs| needs > GLIBC) {
        broken.push(format!("belay needs a newer glibc than {}.{}: {belay}", GLIBC.0, GLIBC.1));
    }
    if broken.is_empty() { Ok(()) } else { Err(broken.join("\n")) }
}

/// The time of every packaged file, in seconds since 1970, so that the same commit gives the same archives:
/// `SOURCE_DATE_EPOCH`, else that of the commit.
fn epoch(root: &Path) -> Result<u64, String> {
    let text = match std::env::var("SOURCE_DATE_EPOCH") {
        Ok(text) => text,
        Err(_) => said(Command::new("git").args(["log", "-1", "--format=%ct"]).current_dir(root))?,
    };
    text.trim().parse().map_err(|_| format!("`{}` is no time in seconds since 1970", text.trim()))
}

/// `sha256sum`'s own format, sorted by name.
fn sums(dir: &Path) -> Result<String, String> {
    let fail = |error: std::io::Error| format!("could not read {}: {error}", dir.display());
    let mut names = Vec::new();
    for entry in std::fs::read_dir(dir).map_err(fail)? {
        let entry = entry.map_err(fail)?;
        if entry.file_type().map_err(fail)?.is_file() {
            names.push(entry.file_name().to_string_lossy().into_owned());
        }
    }
    names.sort();
    let line = |name: &String| Ok(format!("{}  {name}\n", Digest::of(&read(&dir.join(name))?).hex()));
    names.iter().map(line).collect()
}

/// Makes `dir` anew. Only what an earlier run wrote is taken away: a directory of anything else is refused.
fn replace_dir(dir: &Path) -> Result<(), String> {
    let fail = |error: std::io::Error| format!("could not make {}: {error}", dir.display());
    let strange =
        dir.is_dir() && !dir.join("sha256sums.txt").is_file() && std::fs::read_dir(dir).map_err(fail)?.next().is_some();
    if strange {
        return Err(format!("{} holds something else than a release; name an empty directory", dir.display()));
    }
    if dir.is_dir() {
        std::fs::remove_dir_all(dir).map_err(fail)?;
    }
    std::fs::create_dir_all(dir).map_err(fail)
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    std::fs::read(path).map_err(|error| format!("could not read {}: {error}", path.display()))
}

fn write(path: &Path, content: &[u8]) -> Result<(), String> {
    std::fs::write(path, content).map_err(|error| format!("could not write {}: {error}", path.display()))
}

/// Runs a command whose progress people want to see.
fn succeed(command: &mut Command) -> Result<(), String> {
    let status = command.status().map_err(|error| format!("{command:?} could not be run: {error}"))?;
    if status.success() { Ok(()) } else { Err(format!("{command:?} failed: {status}")) }
}

/// Runs a command for what it says.
fn said(command: &mut Command) -> Result<String, String> {
    let output = command.output().map_err(|error| format!("{command:?} could not be run: {error}"))?;
    if !output.status.success() {
        return Err(format!("{command:?} failed: {}", String::from_utf8_lossy(&output.stderr).trim()));
    }
    String::from_utf8(output.stdout).map_err(|_| format!("{command:?} said something that is no text"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn elf(size: u64, glibc: Option<(u32, u32)>, libraries: &[&str]) -> Elf {
        let needed = libraries.iter().map(|&name| name.to_owned()).collect();
        Elf { name: "x".into(), size, interpreter: !libraries.is_empty(), needed, glibc }
    }

    #[test]
    fn each_broken_promise_is_named() {
        let (good, small) = (elf(20 << 20, Some((2, 28)), &["libc.so.6"]), elf(2 << 20, None, &[]));
        assert_eq!((promises_of_belay(&good), promises_of_helper(&small)), (Ok(()), Ok(())));
        let wrong = promises_of_belay(&elf(MAX_BELAY + 1, Some((2, 34)), &["libc.so.6"])).unwrap_err();
        assert_eq!(wrong.lines().count(), 2, "{wrong}");
        let wrong = promises_of_helper(&elf(MAX_HELPER + 1, None, &["libc.so.6"])).unwrap_err();
        assert_eq!(wrong.lines().count(), 2, "{wrong}");
    }

    #[test]
    fn packages_are_made_for_every_machine_unless_some_are_named() {
        let asked = |words: &[&str]| {
            let words: Vec<String> = words.iter().map(|&word| word.to_owned()).collect();
            let (out, machines) = asked_for(&words)?;
            Ok::<_, String>((out, machines.iter().map(|machine| machine.debian).collect::<Vec<_>>()))
        };
        assert_eq!(asked(&[]), Ok((None, vec!["amd64", "arm64", "armhf"])));
        assert_eq!(asked(&["armhf", "--out", "/x"]), Ok((Some("/x".into()), vec!["armhf"])));
        assert!(asked(&["--out"]).is_err() && asked(&["sparc"]).is_err());
    }

    #[test]
    fn a_directory_of_something_else_is_never_taken_away() {
        let dir = std::env::temp_dir().join(format!("xtask-dist-{}", std::process::id()));
        std::fs::create_dir_all(&dir).unwrap();
        std::fs::write(dir.join("thesis.txt"), "years of work").unwrap();
        assert!(replace_dir(&dir).unwrap_err().contains("something else"));
        std::fs::write(dir.join("sha256sums.txt"), "").unwrap();
        replace_dir(&dir).unwrap();
        assert_eq!(sums(&dir).unwrap(), "");
        std::fs::write(dir.join("b"), "b").unwrap();
        std::fs::write(dir.join("a"), "a").unwrap();
        let names: Vec<String> = sums(&dir).unwrap().lines().map(|line| line[64..].to_owned()).collect();
        assert_eq!(names, ["  a", "  b"]);
        std::fs::remove_dir_all(&dir).unwrap();
    }
}
