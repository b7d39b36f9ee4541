//! Reads folders that each test fills with manifests, templates, links and files that cannot be read.

use std::os::unix::fs::symlink;

use super::*;

const OLD: &str = "apiVersion: policy/v1beta1\nkind: PodDisruptionBudget\nmetadata:\n  name: web\n";

struct Folder(tempfile::TempDir);

impl Folder {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn path(&self, file: &str) -> PathBuf {
        self.0.path().join(file)
    }

    fn with(self, file: &str, content: impl AsRef<[u8]>) -> Self {
        let path = self.path(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
        self
    }

    fn read(&self) -> ManifestFolder {
        manifest_folder(self.0.path()).unwrap()
    }

    /// Each place of an API as `file:line version kind`, with ` t` at the end if it is in a template.
    fn apis(&self) -> Vec<String> {
        let mut apis = Vec::new();
        for api in self.read().apis {
            for place in api.places {
                let file = Path::new(&place.file).strip_prefix(self.0.path()).unwrap().display().to_string();
                let template = if place.template { " t" } else { "" };
                apis.push(format!("{file}:{} {} {}{template}", place.line, api.api_version, api.kind));
            }
        }
        apis.sort();
        apis
    }

    /// Each unread file as `file:line why`.
    fn unread(&self) -> Vec<String> {
        let line = |unread: UnreadFile| {
            let file = Path::new(&unread.file).strip_prefix(self.0.path()).unwrap().display().to_string();
            format!("{file}:{} {}", unread.line, unread.why)
        };
        self.read().unread.into_iter().map(line).collect()
    }
}

#[test]
fn yaml_and_json_are_read_and_files_without_an_api_are_skipped_silently() {
    let json = "{\n\t\"apiVersion\": \"batch/v1beta1\",\n\t\"kind\": \"CronJob\"\n}\n";
    let folder = Folder::new()
        .with("a/pdb.yaml", OLD)
        .with("a/job.json", json)
        .with("a/UP.YML", OLD)
        .with("values.yaml", "a: [unclosed\n")
        .with("tsconfig.json", "{ // comment\n}")
        .with("README.md", OLD)
        .with(".git/x.yaml", OLD);
    let expected = [
        "a/UP.YML:1 policy/v1beta1 PodDisruptionBudget",
        "a/job.json:2 batch/v1beta1 CronJob",
        "a/pdb.yaml:1 policy/v1beta1 PodDisruptionBudget",
    ];
    assert_eq!(folder.apis(), expected);
    assert!(folder.unread().is_empty());
    assert_eq!((folder.read().files, folder.read().objects), (5, 3));
    let one = manifest_folder(&folder.path("README.md")).unwrap();
    assert_eq!(
        (one.objects, one.apis[0].places[0].file.ends_with("README.md")),
        (1, true),
        "a file that the user names is read, whatever its extension"
    );
}

#[test]
fn the_kube_version_of_a_chart_is_read_but_not_that_of_its_subchart() {
    let folder = Folder::new()
        .with("charts/web/Chart.yaml", "apiVersion: v2\nname: web\nkubeVersion: '< 1.36.0-0'\n")
        .with("charts/web/charts/db/Chart.yaml", "apiVersion: v2\nname: db\nkubeVersion: '< 1.30.0-0'\n")
        .with("charts/open/Chart.yaml", "apiVersion: v2\nname: open\n")
        .read();
    let charts: Vec<_> = folder.charts.iter().map(|it| (it.name.as_str(), it.kube_version.as_str(), it.line)).collect();
    assert_eq!(charts, [("web", "< 1.36.0-0", 3)]);
}

#[test]
fn templates_are_read_line_by_line_and_marked() {
    let template = "{{- if .Values.pdb }}\napiVersion: policy/v1beta1\nkind: PodDisruptionBudget\n{{- end }}\n";
    let computed = "apiVersion: {{ include \"x\" . }}\nkind: Ingress\nspec: {{ toYaml .x | nindent 2 }}\n";
    let folder = Folder::new()
        .with("chart/Chart.yaml", "apiVersion: v2\nname: web\n")
        .with("chart/templates/pdb.yaml", template)
        .with("chart/templates/ingress.yaml", computed)
        // This template also happens to be valid YAML.
        .with(
            "chart/templates/tame.yaml",
            "apiVersion: batch/v1beta1\nkind: CronJob\nmetadata:\n  name: {{ .Release.Name }}\n",
        )
        .with("jinja.yaml", "{% if x %}\napiVersion: batch/v1beta1\nkind: CronJob\n{% endif %}\n");
    let expected = [
        "chart/templates/pdb.yaml:2 policy/v1beta1 PodDisruptionBudget t",
        "chart/templates/tame.yaml:1 batch/v1beta1 CronJob t",
        "jinja.yaml:2 batch/v1beta1 CronJob t",
    ];
    assert_eq!(folder.apis(), expected);
    assert_eq!(folder.unread(), ["chart/templates/ingress.yaml:1 the template computes which API it uses"]);
}

/// Editors on Windows save UTF-16, or UTF-8 with a byte order mark.
#[test]
fn a_manifest_in_an_encoding_of_windows_is_read() {
    let wide: Vec<u8> = [0xfeff].into_iter().chain(OLD.encode_utf16()).flat_map(u16::to_le_bytes).collect();
    let folder = Folder::new().with("wide.yaml", &wide).with("marked.yaml", [b"\xef\xbb\xbf", OLD.as_bytes()].concat());
    assert_eq!(folder.apis().len(), 2, "{:?}", folder.unread());
}

#[test]
fn each_file_that_cannot_be_read_is_named() {
    let folder = Folder::new()
        .with("broken.yaml", "apiVersion: v1\nkind: [\n")
        .with("binary.yaml", b"apiVersion: v1\0")
        .with("latin.yaml", b"apiVersion: v1 # \xe4")
        .with("vault.yaml", "$ANSIBLE_VAULT;1.1;AES256\n00\n")
        .with("good.yaml", OLD);
    File::create(folder.path("huge.yaml")).unwrap().set_len(MAX_FILE_SIZE + 1).unwrap();
    rustix::fs::mknodat(rustix::fs::CWD, folder.path("pipe.yaml"), rustix::fs::FileType::Fifo, Mode::RUSR, 0).unwrap();
    symlink("/etc/hostname", folder.path("out.yaml")).unwrap();
    symlink("/etc", folder.path("away")).unwrap();
    symlink("nowhere", folder.path("dangling.yaml")).unwrap();
    let named: Vec<String> = folder.unread().iter().map(|line| line.split_once(':').unwrap().0.to_owned()).collect();
    let all = [
        "away",
        "binary.yaml",
        "broken.yaml",
        "dangling.yaml",
        "huge.yaml",
        "latin.yaml",
        "out.yaml",
        "pipe.yaml",
        "vault.yaml",
    ];
    assert_eq!(named, all);
    assert_eq!(folder.apis(), ["good.yaml:1 policy/v1beta1 PodDisruptionBudget"]);
}

#[test]
fn a_file_with_links_to_it_is_read_once_and_link_cycles_end() {
    let folder = Folder::new().with("a/pdb.yaml", OLD).with("a/text", OLD);
    symlink("pdb.yaml", folder.path("a/again.yaml")).unwrap();
    symlink("text", folder.path("a/text.yaml")).unwrap();
    symlink("../..", folder.path("a/round")).unwrap();
    symlink("..", folder.path("a/up")).unwrap();
    assert_eq!(
        folder.apis(),
        ["a/pdb.yaml:1 policy/v1beta1 PodDisruptionBudget", "a/text:1 policy/v1beta1 PodDisruptionBudget"]
    );
    assert_eq!(folder.unread(), ["a/round:0 a link that leads out of the folder is not followed"]);
}

#[test]
fn directories_are_read_down_to_a_limit() {
    let deep = format!("{}x.yaml", "d/".repeat(MAX_DEPTH + 5));
    let folder = Folder::new().with(&deep, OLD).with("good.yaml", OLD);
    assert_eq!(folder.apis().len(), 1);
    assert!(folder.unread()[0].ends_with("deeper than 40 directories"));
    let error = manifest_folder(&folder.path("none")).unwrap_err();
    assert!(error.message.contains("none"), "{error:?}");
}

#[test]
fn charts_that_kustomize_or_helm_would_download_are_named() {
    let folder = Folder::new()
        .with("a/kustomization.yaml", "namespace: a\nhelmCharts:\n- name: rancher\n- name: longhorn\n")
        .with("b/Chart.yaml", "name: b\r\nversion: 1.0.0\r\ndependencies:\r\n- name: rancher\r\n")
        .with("c/Chart.yaml", "name: c\ndependencies: []\n");
    let read = manifest_folder(&folder.path("")).unwrap();
    let named: Vec<(&str, u32)> = read.chart_references.iter().map(|it| (&*it.name, it.line)).collect();
    assert_eq!(
        named,
        [("`helmCharts` entry rancher", 3), ("`helmCharts` entry longhorn", 4), ("`dependencies` entry rancher", 4)]
    );
}

#[test]
fn the_images_of_workloads_are_counted_also_in_templates() {
    let workload = "apiVersion: apps/v1\nkind: DaemonSet\nmetadata:\n  labels: {app.kubernetes.io/version: v2.1}\nspec:\n  \
        template:\n    spec:\n      initContainers: [{image: wait}]\n      containers:\n      - image: nas:5000/a:1@sha256:0\n      \
        - image: b\n";
    let template =
        "apiVersion: apps/v1\nkind: Deployment\n{% if x %}\n  - image: b\n  - image: c:{{ tag }}\n{% endif %}\n";
    let folder = Folder::new().with("a.yaml", workload).with("job.yaml", workload.replace("DaemonSet", "Job"));
    let images = folder.with("t.yml.j2", template).read().images;
    let found: Vec<_> = images.iter().map(|it| (&*it.name, &*it.tag, it.version_label.as_deref(), it.count)).collect();
    assert_eq!(found, [("b", "", None, 2), ("nas:5000/a", "1", Some("v2.1"), 1)]);
    assert!(images[1].workload.ends_with("a.yaml:1"));
}

#[test]
fn what_only_another_program_can_render_is_named() {
    let application = |spec: &str| {
        format!(
            "apiVersion: argoproj.io/v1alpha1\nkind: ApplicationSet\nmetadata:\n  labels:\n    chart: {{{{ .C }}}}\n{spec}"
        )
    };
    let folder = Folder::new()
        .with("main.cue", "")
        .with("logs.tgz", "")
        .with("c/Chart.yaml", "name: c\n")
        .with("c/charts/db-1.tgz", "")
        .with("c/templates/git.yaml", application("spec:\n  source:\n    path: a\n"))
        .with("c/templates/helm.yaml", application("spec:\n  sources:\n  - chart: {{ .name }}\n"));
    let unread = ["c/charts/db-1.tgz:0 Belay does not unpack charts", "main.cue:0 Belay does not evaluate CUE"];
    assert_eq!(folder.unread(), unread);
    assert!(matches!(&folder.read().chart_references[..], [only] if only.file.ends_with("helm.yaml")));
}
