//! Finds out which Kubernetes APIs the manifests in a folder use, for example in the repository that a cluster is
//! deployed from.
//!
//! It reads the files as they are: it renders no templates, and follows no link out of the folder. The folder may come
//! from people who are not trusted, so the size, number and depth of files are limited. What the APIs mean for an
//! upgrade is up to the checks.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Read as _;
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};

use belay_facts::{ErrorCode, FolderChart, ManifestFolder, UnreadFile, WorkloadImage, WrittenApi, WrittenPlace};
use belay_manifests::{ChartFile, ListedChart, Templated, Written};
use rustix::fs::{Mode, OFlags};

use crate::error::Error;

/// The size of the largest file that is read. The rendered charts of a whole cluster have some megabytes.
const MAX_FILE_SIZE: u64 = 8 * 1024 * 1024;
/// How many bytes are read in all.
const MAX_TOTAL_SIZE: u64 = 1024 * 1024 * 1024;
/// How deep the directories may be nested.
const MAX_DEPTH: usize = 40;
/// How many files and directories are visited.
const MAX_ENTRIES: usize = 100_000;
/// The maximum number of unread files, and of chart references, that are listed.
const MAX_UNREAD: usize = 2000;

/// The directories of version control systems.
const SKIPPED: [&str; 4] = [".git", ".hg", ".svn", ".jj"];
const EXTENSIONS: [&str; 3] = ["yaml", "yml", "json"];
/// What Ansible, Helmfile and others append to the name of a template.
const TEMPLATE_EXTENSIONS: [&str; 3] = ["j2", "gotmpl", "tmpl"];

/// Reads each folder, and refuses one without manifests.
pub fn manifest_folders(dirs: &[PathBuf]) -> Result<Vec<ManifestFolder>, Error> {
    let folders = dirs.iter().map(|dir| manifest_folder(dir)).collect::<Result<Vec<_>, _>>()?;
    match folders.iter().find(|folder| folder.is_empty()) {
        Some(empty) => Err(empty_folder(empty)),
        None => Ok(folders),
    }
}

/// The error for a folder without manifests. A passed check would hide a wrong path.
fn empty_folder(folder: &ManifestFolder) -> Error {
    let ManifestFolder { dir, files, .. } = folder;
    let why = match files {
        0 => "it has no file that ends in .yaml, .yml or .json".to_owned(),
        _ => format!(
            "{} there, but none has an object with an apiVersion and a kind",
            belay_report_model::count(usize::try_from(*files).unwrap_or(usize::MAX), "file is", "files are")
        ),
    };
    Error::refused(ErrorCode::NotFound, format!("there is no manifest in {dir}: {why}"))
        .with_hint("specify the directory with the manifests, or one file: --manifests DIR")
}

/// Reads a folder, or a single file. The result names each file that could not be read.
///
/// # Errors
/// If the folder itself does not exist or cannot be read.
fn manifest_folder(dir: &Path) -> Result<ManifestFolder, Error> {
    let why = |source: std::io::Error| {
        Error::refused(ErrorCode::InvalidInput, format!("could not read the manifests in {}: {source}", dir.display()))
            .with_hint("specify an existing directory of manifests, or one file: --manifests DIR")
    };
    let root = fs::canonicalize(dir).map_err(why)?;
    if root.is_dir() {
        fs::read_dir(&root).map_err(why)?;
    }
    let mut reading = Reading { root, named: dir.to_owned(), ..Reading::default() };
    reading.walk();
    Ok(reading.finish())
}

/// The state of a walk through one folder. Its methods take paths that are `relative` to `root`.
#[derive(Default)]
struct Reading {
    root: PathBuf,
    /// The path as the user specified it.
    named: PathBuf,
    files: u64,
    bytes: u64,
    objects: u64,
    /// How many objects use an API, and where, by version and kind.
    apis: BTreeMap<(String, String), (u64, Vec<WrittenPlace>)>,
    unread: Vec<UnreadFile>,
    charts: Vec<FolderChart>,
    chart_references: Vec<WrittenPlace>,
    /// By name, tag and version label.
    images: BTreeMap<(String, String, Option<String>), WorkloadImage>,
}

impl Reading {
    fn walk(&mut self) {
        // The user may have named a directory inside a chart.
        let in_chart = self.root.ancestors().skip(1).take(2).any(|above| above.join("Chart.yaml").is_file());
        let mut pending = vec![(PathBuf::new(), in_chart)];
        let mut visited_count = 0_usize;
        // `pending` is a stack. Names are pushed in reverse order, so that they are visited in order.
        while let Some((relative, in_chart)) = pending.pop() {
            let path = self.path(&relative);
            visited_count = visited_count.saturating_add(1);
            if visited_count > MAX_ENTRIES {
                return self.add_unread(&relative, 0, format!("more than {MAX_ENTRIES} files: the rest was not read"));
            }
            let Ok(meta) = fs::symlink_metadata(&path) else {
                self.add_unread(&relative, 0, "it is gone, or may not be read".to_owned());
                continue;
            };
            if meta.is_symlink() {
                self.read_link(&relative, in_chart);
            } else if meta.is_dir() {
                if relative.components().count() > MAX_DEPTH {
                    self.add_unread(&relative, 0, format!("deeper than {MAX_DEPTH} directories"));
                    continue;
                }
                let in_chart = in_chart || path.join("Chart.yaml").is_file();
                match file_names(&path) {
                    Ok(names) => {
                        let wanted = names.into_iter().rev().filter(|name| !SKIPPED.contains(&name.as_str()));
                        pending.extend(wanted.map(|name| (relative.join(name), in_chart)));
                    }
                    Err(error) => self.add_unread(&relative, 0, error.to_string()),
                }
            } else if is_manifest(&path) || relative.as_os_str().is_empty() {
                if meta.is_file() {
                    self.read_file(&relative, in_chart);
                } else {
                    let what = if meta.file_type().is_fifo() { "a pipe" } else { "no regular file" };
                    self.add_unread(&relative, 0, format!("it is {what}"));
                }
            } else if let Some(why) = why_unreadable(&path, in_chart) {
                self.add_unread(&relative, 0, why.to_owned());
            }
        }
    }

    /// Reads the file that a link leads to, under that file's own name. It does nothing if the walk reads that file
    /// anyway, and follows no link out of the folder.
    fn read_link(&mut self, relative: &Path, in_chart: bool) {
        let path = self.path(relative);
        match fs::canonicalize(&path) {
            Ok(to) if to.starts_with(&self.root) => {
                let is_walked_anyway = to.is_dir() || is_manifest(&to);
                if !is_walked_anyway
                    && is_manifest(&path)
                    && let Ok(target) = to.strip_prefix(&self.root)
                {
                    self.read_file(target, in_chart);
                }
            }
            Ok(_) => self.add_unread(relative, 0, "a link that leads out of the folder is not followed".to_owned()),
            Err(_) if is_manifest(&path) => self.add_unread(relative, 0, "a link that leads nowhere".to_owned()),
            Err(_) => {}
        }
    }

    fn read_file(&mut self, relative: &Path, in_chart: bool) {
        let text = match self.read_text(relative) {
            Ok(text) => text,
            Err(why) => return self.add_unread(relative, 0, why),
        };
        self.files = self.files.saturating_add(1);
        if text.starts_with("$ANSIBLE_VAULT") {
            return self.add_unread(relative, 0, "it is encrypted (Ansible vault)".to_owned());
        }
        if self.path(relative).ends_with("Chart.yaml") {
            self.add_chart(relative, &text);
        }
        self.add_listed_charts(relative, &text);
        // A file without this word uses no API, whatever its format.
        if !text.contains("apiVersion") {
            return;
        }
        let in_templates = self.path(relative).components().any(|part| part.as_os_str() == "templates");
        let has_actions = text.contains("{{") || text.contains("{%");
        // JSON is read as YAML, which does not allow its tabs.
        let is_json = relative.extension().is_some_and(|extension| extension == "json");
        let yaml = if is_json { text.replace('\t', " ") } else { text };
        match Written::all(&yaml) {
            Ok(objects) if !(has_actions && in_chart && in_templates) => self.add_objects(relative, objects, false),
            Err(error) if !has_actions => self.add_unread(relative, error.line, "it is not YAML".to_owned()),
            _ => {
                let read = Templated::read(&yaml);
                self.add_objects(relative, read.objects, true);
                for line in read.computed {
                    self.add_computed_api(relative, line);
                }
            }
        }
    }

    /// Kustomize and Helm download the charts that these files list.
    fn add_listed_charts(&mut self, relative: &Path, text: &str) {
        let path = self.path(relative);
        let key = match path.file_name().and_then(|name| name.to_str()) {
            Some("kustomization.yaml" | "kustomization.yml") => "helmCharts",
            Some("Chart.yaml") if !path.with_file_name("charts").is_dir() => "dependencies",
            _ => return,
        };
        let file = self.shown_path(relative);
        let room = MAX_UNREAD.saturating_sub(self.chart_references.len());
        for ListedChart { name, line } in ListedChart::all(text, key).into_iter().take(room) {
            let name = format!("`{key}` entry {name}").trim_end().to_owned();
            self.chart_references.push(WrittenPlace { file: file.clone(), line, name, template: false });
        }
    }

    fn add_chart(&mut self, relative: &Path, text: &str) {
        // Helm ignores the `kubeVersion` of a subchart.
        let path = self.path(relative);
        let above = path.ancestors().nth(2).filter(|above| above.ends_with("charts"));
        if above.is_some_and(|above| above.with_file_name("Chart.yaml").is_file()) {
            return;
        }
        match ChartFile::read(text) {
            Ok(chart) if chart.kube_version.is_empty() => {}
            Ok(ChartFile { name, kube_version, line }) => {
                let file = self.shown_path(relative);
                self.charts.push(FolderChart { file, line, name, kube_version });
            }
            Err(error) => self.add_unread(relative, error.line, "it is not YAML".to_owned()),
        }
    }

    fn read_text(&mut self, relative: &Path) -> Result<String, String> {
        // The file may have been replaced by a link or a pipe since the walk saw it. These flags neither follow nor
        // wait.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let path = self.path(relative);
        let file = rustix::fs::open(&path, flags, Mode::empty()).map(File::from).map_err(|error| error.to_string())?;
        let meta = file.metadata().map_err(|error| error.to_string())?;
        if !meta.is_file() {
            return Err("it is no regular file".to_owned());
        }
        if meta.len() > MAX_FILE_SIZE {
            return Err(format!("it has {} bytes; up to {MAX_FILE_SIZE} are read", meta.len()));
        }
        if self.bytes.saturating_add(meta.len()) > MAX_TOTAL_SIZE {
            return Err(format!("the folder has more than {MAX_TOTAL_SIZE} bytes of manifests"));
        }
        let mut bytes = Vec::new();
        file.take(MAX_FILE_SIZE + 1).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
        self.bytes = self.bytes.saturating_add(bytes.len() as u64);
        if bytes.len() as u64 > MAX_FILE_SIZE {
            return Err("it grew while it was read".to_owned());
        }
        let text = belay_config::decoded(&bytes).ok_or("it is neither UTF-8 nor UTF-16")?;
        if text.contains('\0') { Err("it is binary".to_owned()) } else { Ok(text) }
    }

    fn add_objects(&mut self, relative: &Path, objects: Vec<Written>, template: bool) {
        let file = self.shown_path(relative);
        self.objects = self.objects.saturating_add(objects.len() as u64);
        for object in objects {
            if object.refers_to_chart() && self.chart_references.len() < MAX_UNREAD {
                let name = format!("{} {}", object.kind, object.name).trim_end().to_owned();
                self.chart_references.push(WrittenPlace { file: file.clone(), line: object.line, name, template });
            }
            if object.is_workload() {
                self.add_images(&object, &file);
            }
            let Written { line, api_version, kind, name, .. } = object;
            // The version or the kind contains a template action.
            if api_version.contains("{{") || kind.contains("{{") {
                self.add_computed_api(relative, line);
                continue;
            }
            let (count, places) = self.apis.entry((api_version, kind)).or_default();
            *count = count.saturating_add(1);
            if places.len() < WrittenApi::KEPT {
                places.push(WrittenPlace { file: file.clone(), line, name, template });
            }
        }
    }

    fn add_images(&mut self, workload: &Written, file: &str) {
        // The label is the version of the application, and not that of a sidecar.
        let mut label = workload.version_label.clone();
        for image in &workload.images {
            let (name, tag) = WorkloadImage::name_and_tag(image);
            let key = (name.to_owned(), tag.to_owned(), label.take());
            let known = self.images.entry(key).or_insert_with_key(|(name, tag, label)| WorkloadImage {
                name: name.clone(),
                tag: tag.clone(),
                version_label: label.clone(),
                workload: format!("{file}:{}", workload.line),
                count: 0,
            });
            known.count = known.count.saturating_add(1);
        }
    }

    /// `relative` is empty for the root, which may be a file and so must not get a trailing slash.
    fn path(&self, relative: &Path) -> PathBuf {
        if relative.as_os_str().is_empty() { self.root.clone() } else { self.root.join(relative) }
    }

    /// The path of a file for display, relative to the same directory as the path that the user specified.
    fn shown_path(&self, relative: &Path) -> String {
        let path = if relative.as_os_str().is_empty() { self.named.clone() } else { self.named.join(relative) };
        path.strip_prefix(".").unwrap_or(&path).to_string_lossy().into_owned()
    }

    fn add_unread(&mut self, relative: &Path, line: u32, why: String) {
        self.push_unread(UnreadFile { file: self.shown_path(relative), line, why, template: false });
    }

    fn add_computed_api(&mut self, relative: &Path, line: u32) {
        let why = "the template computes which API it uses".to_owned();
        self.push_unread(UnreadFile { file: self.shown_path(relative), line, why, template: true });
    }

    fn push_unread(&mut self, unread: UnreadFile) {
        match self.unread.len() {
            ..MAX_UNREAD => self.unread.push(unread),
            MAX_UNREAD => self.unread.push(UnreadFile { why: format!("{}; more are not named", unread.why), ..unread }),
            _ => {}
        }
    }

    fn finish(mut self) -> ManifestFolder {
        self.unread.sort();
        self.unread.dedup();
        let api = |((api_version, kind), (count, mut places)): ((String, String), (u64, Vec<WrittenPlace>))| {
            places.sort();
            WrittenApi { api_version, kind, count, places }
        };
        ManifestFolder {
            dir: self.named.to_string_lossy().into_owned(),
            files: self.files,
            objects: self.objects,
            apis: self.apis.into_iter().map(api).collect(),
            unread: self.unread,
            charts: self.charts,
            chart_references: self.chart_references,
            images: self.images.into_values().collect(),
        }
    }
}

fn file_names(dir: &Path) -> std::io::Result<Vec<String>> {
    let mut names = BTreeSet::new();
    for entry in fs::read_dir(dir)?.take(MAX_ENTRIES) {
        names.insert(entry?.file_name().to_string_lossy().into_owned());
    }
    Ok(names.into_iter().collect())
}

fn extension(path: &Path) -> String {
    path.extension().unwrap_or_default().to_string_lossy().to_ascii_lowercase()
}

fn is_manifest(path: &Path) -> bool {
    let is_template = TEMPLATE_EXTENSIONS.contains(&extension(path).as_str());
    EXTENSIONS.contains(&extension(&if is_template { path.with_extension("") } else { path.to_owned() }).as_str())
}

/// The reason why a file cannot be read, if only another tool can render its objects.
fn why_unreadable(path: &Path, in_chart: bool) -> Option<&'static str> {
    match extension(path).as_str() {
        "jsonnet" => Some("Belay does not evaluate Jsonnet"),
        "cue" => Some("Belay does not evaluate CUE"),
        "tgz" if in_chart => Some("Belay does not unpack charts"),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
