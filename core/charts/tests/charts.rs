//! Which values a chart reads, and which of a user's the next chart drops.
#![expect(clippy::unwrap_used, reason = "tests fail by panicking")]

use std::io::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use belay_charts::{ChartArchive, ChartSettings, HelmRecord, Reads, dropped_by_chart, dropped_by_table};
use belay_facts::{ChartValues, DroppedValue};
use proptest::prelude::*;
use serde_json::json;

const OLD: &str = r#"
{{- define "spec" }}{{ .it.type }} {{ toYaml .it.loadBalancerSourceRanges }} {{ toYaml .it.spec }}{{ end }}
{{- $all := dict }}{{ $_ := set $all "main" .Values.service }}
{{- range $name, $one := $all }}{{ include "spec" (dict "it" $one "top" $) | indent 2 }}{{ end }}
{{ range .Values.ports }}{{ with .tls }}{{ .options }}{{ end }}{{ .timeout }}{{ end }} {{ .Values.colour }}"#;
const NEW: &str = r"{{ toYaml .Values.service.spec }}
{{ range .Values.ports }}{{ (.http).tls.options }}{{ .http.timeout }}{{ end }}";

fn reads(template: &str) -> Option<Reads> {
    Reads::of_templates(&[template.to_owned()])
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut packer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packer.write_all(bytes).unwrap();
    packer.finish().unwrap()
}

fn archive() -> Vec<u8> {
    let mut tar = tar::Builder::new(Vec::new());
    let files = [
        ("Chart.yaml", "name: traefik\nversion: 40.1.3+up40.1.0\n"),
        ("templates/NOTES.txt", "{{ .Values.colour }}"),
        ("templates/all.yaml", NEW),
    ];
    for (name, text) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        tar.append_data(&mut header, format!("traefik/{name}"), text.as_bytes()).unwrap();
    }
    gzip(&tar.into_inner().unwrap())
}

/// The facts of a cluster that runs the old chart with these values.
fn running(yaml: &str) -> ChartValues {
    let chart = json!({
        "metadata": { "name": "traefik", "version": "39.0.7" },
        "values": { "service": { "type": "LoadBalancer" } },
        "templates": [{ "name": "templates/all.yaml", "data": STANDARD.encode(OLD) }],
    });
    let record = HelmRecord::read(STANDARD.encode(gzip(json!({ "chart": chart }).to_string().as_bytes())).as_bytes());
    let settings = ChartSettings::of_yaml(yaml).unwrap();
    ChartValues {
        chart: "traefik".into(),
        keys: settings.names(),
        in_effect: record.unwrap().in_effect(&settings),
        dropped: None,
    }
}

fn in_words(dropped: &[DroppedValue]) -> Vec<String> {
    let line = |it: &DroppedValue| format!("{} {} {}", it.key, it.new_name.as_deref().unwrap_or("-"), it.limits_access);
    dropped.iter().map(line).collect()
}

fn dropped(yaml: &str) -> Vec<String> {
    let next = ChartArchive::read(&[archive(), b"more of the program".to_vec()].concat()).unwrap();
    in_words(&dropped_by_chart(&running(yaml), &next.reads().unwrap()).unwrap())
}

#[test]
fn both_names_also_help_for_a_value_that_no_table_knows() {
    let found = |keys: &[&str]| {
        let keys = keys.iter().map(|key| (*key).to_owned()).collect();
        let values =
            ChartValues { keys, in_effect: Some(vec!["service.tlsOnly".to_owned()]), ..ChartValues::default() };
        in_words(&dropped_by_chart(&values, &reads(NEW).unwrap()).unwrap())
    };
    assert_eq!(found(&["service.tlsOnly"]), ["service.tlsOnly - true"]);
    assert_eq!(found(&["service.spec.tlsOnly", "service.tlsOnly"]), [""; 0]);
}

#[test]
fn a_dropped_value_is_found_with_its_new_name_however_the_file_is_saved() {
    let text = "colour: red\nports: {web: {timeout: 3, tls: {options: strict}}}\nservice:\n  loadBalancerSourceRanges: [10.0.0.0/8]\n";
    for text in
        [text.to_owned(), text.replace('\n', "\r\n"), format!("\u{feff}{text}"), format!("---\ncolour: blue\n{text}")]
    {
        let expected = [
            "colour - false",
            "ports.web.timeout ports.web.http.timeout false",
            "ports.web.tls.options ports.web.http.tls.options true",
            "service.loadBalancerSourceRanges service.spec.loadBalancerSourceRanges true",
        ];
        assert_eq!(dropped(&text), expected, "{text:?}");
    }
}

#[test]
fn nothing_is_lost_with_both_names_a_default_or_a_name_that_no_chart_reads() {
    assert_eq!(dropped("service: {type: ClusterIP}"), ["service.type service.spec.type true"]);
    for harmless in [
        "service: {type: ClusterIP, spec: {type: ClusterIP}}",
        "service: {type: LoadBalancer, loadBalancerSourceRanges: []}",
        "service: {typo: 1}",
        "# nothing",
        "",
    ] {
        assert_eq!(dropped(harmless), [""; 0], "{harmless}");
    }
}

#[test]
fn the_table_goes_by_the_chart_that_runs_and_blocks_only_with_helms_record() {
    let values = running("service: {type: ClusterIP}");
    assert_eq!(in_words(&dropped_by_table(&values, 40, 40)), ["service.type service.spec.type true"]);
    assert_eq!(dropped_by_table(&values, 39, 39), []);
    let unread = |yaml| ChartValues { in_effect: None, ..running(yaml) };
    assert_eq!(dropped_by_table(&unread("service: {type: ClusterIP}"), 40, 41), []);
    assert_eq!(
        in_words(&dropped_by_table(
            &unread("{ports: {web: {redirectTo: {port: a}}}, service: {additionalServices: {lan: {type: b}}}}"),
            27,
            40
        )),
        [
            "ports.web.redirectTo.port ports.web.http.redirections.entryPoint.to false",
            "service.additionalServices.lan.type service.additionalServices.lan.spec.type false"
        ]
    );
}

#[test]
fn values_are_followed_through_each_form_of_a_template() {
    for template in [
        "{{ .Values.a.b }}",
        "{{- with .Values.x }}{{ .c }}{{ else with $.Values.a -}}{{ .b }}{{ else }}{{ end }}",
        r#"{{ index .Values "a" "b" }}{{/* .Values.a.c }} */}}{{ "\"}} .Values.a.c" }}"#,
        r#"{{ dig "a" "b" 1 .Values }}"#,
        r#"{{ if and .Values.a (hasKey .Values.a "b") }}{{ end }}"#,
        "{{ $x := 1 }}{{ if 1 }}{{ $x = .Values.a | default dict }}{{ end }}{{ $x.b }}",
        "{{ tpl (toYaml .Values.a.b) $ }}{{ include (print .Template.BasePath `/x`) . }}",
        r#"{{ define "r" }}{{ range . }}{{ template "r" . }}{{ end }}{{ end }}{{ template "r" .Values.a.b }}"#,
    ] {
        let reads = reads(template).unwrap();
        assert_eq!((reads.has("a.b"), reads.has("a.c"), reads.has("b")), (true, false, false), "{template}");
    }
    assert!(reads("{{ $x := unheardOf .Values.a }}").unwrap().has("a.c.d"));
}

#[test]
fn a_template_that_is_broken_or_endless_tells_nothing() {
    let doubles = r#"{{ $x := .Values }}"#.to_owned() + &r#"{{ $x := dict "a" $x "b" $x }}"#.repeat(60);
    for template in
        ["{{ if 1 }}", "{{ end }}", "{{ (a }}", "{{ a", &format!("{{{{{}}}}}", "(".repeat(99_999)), &doubles]
    {
        assert_eq!(reads(template), None);
    }
}

#[test]
fn a_new_tag_for_the_same_chart_is_missing_unless_the_user_has_set_one() {
    let tag = |tag: &str| ChartSettings::of(&json!({ "image": { "tag": tag } }));
    let none = ChartSettings::default();
    assert_eq!(tag("3.7.4").first_missing_in(&tag("3.7.1"), &none), Some("image.tag"));
    assert_eq!(tag("3.7.4").first_missing_in(&tag("3.7.4"), &none), None);
    assert_eq!(tag("3.7.4").first_missing_in(&tag("3.7.1"), &tag("3.7.1")), None);
    assert_eq!(tag("3.7.4").first_missing_in(&none, &ChartSettings::of(&json!({ "image": null }))), None);
}

proptest! {
    #[test]
    fn a_damaged_template_never_hides_what_another_one_reads(at in 0..OLD.len(), cut in 0..9usize, put in r#"[{}()|$.:= "`\\ä-]{0,3}"#) {
        let mut damaged = OLD.to_owned();
        damaged.replace_range(at..(at + cut).min(OLD.len()), &put);
        prop_assert!(Reads::of_templates(&[damaged, NEW.to_owned()]).is_none_or(|reads| reads.has("service.spec.type")));
    }

    #[test]
    fn a_cut_archive_is_no_chart_with_fewer_templates(length in 0..archive().len()) {
        let read = ChartArchive::read(archive().get(..length).unwrap());
        prop_assert!(read.is_none_or(|chart| chart.reads() == reads(NEW)));
    }
}
