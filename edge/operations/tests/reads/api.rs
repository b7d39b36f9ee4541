//! The mock API server of a node. Its port, and that of etcd, are open only while K3s runs there.

use std::convert::Infallible;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::{Request, Response};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::ServerConfig;
use rustls::server::WebPkiClientVerifier;
use rustls_pki_types::PrivatePkcs8KeyDer;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::cluster::{Cluster, Defect, Node, Shared};
use crate::faults::Failure;
use crate::objects::{key_of, objects};
use crate::replica_sets::{LAST_WORDS, merge};

/// One certificate serves all API servers and the administrator.
pub struct Certificates {
    pub ca: String,
    pub certificate: String,
    pub key: String,
    config: Arc<ServerConfig>,
}

pub static CERTIFICATES: LazyLock<Certificates> = LazyLock::new(|| {
    let (ca_key, key) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
    let mut params = CertificateParams::new(vec![]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let ca = params.self_signed(&ca_key).unwrap();
    let names = CertificateParams::new((1..=5).map(|n| format!("127.0.0.1{n}")).collect::<Vec<_>>()).unwrap();
    let certificate = names.signed_by(&key, &Issuer::new(params, ca_key)).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let mut roots = rustls::RootCertStore::empty();
    roots.add(ca.der().clone()).unwrap();
    let clients = WebPkiClientVerifier::builder_with_provider(roots.into(), Arc::clone(&provider));
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(clients.allow_unauthenticated().build().unwrap())
        .with_single_cert(vec![certificate.der().clone()], PrivatePkcs8KeyDer::from(key.serialize_der()).into());
    Certificates {
        ca: ca.pem(),
        certificate: certificate.pem(),
        key: key.serialize_pem(),
        config: config.unwrap().into(),
    }
});

/// How far virtual time moves at once. It is small, so that no deadline passes while an answer is on its way.
const TICK: Duration = Duration::from_millis(20);

/// Opens and closes the ports of a node as K3s starts and stops.
pub async fn serve(cluster: Shared, name: String) {
    let (mut ports, mut connections) = (None, JoinSet::new());
    let mut ticks = tokio::time::interval(TICK);
    loop {
        let (is_running, address) = {
            let mut cluster = cluster.lock();
            (cluster.node(&name).is_running, cluster.node(&name).address.clone())
        };
        if !is_running {
            ports = None;
            connections.abort_all();
        } else if ports.is_none() {
            let bind =
                async |port| TcpListener::bind((address.parse::<std::net::IpAddr>().unwrap(), port)).await.unwrap();
            ports = Some((bind(6443).await, bind(2380).await));
        }
        tokio::select! {
            Some(stream) = async { Some(ports.as_ref()?.0.accept().await.unwrap().0) } => {
                connections.spawn(serve_connection(stream, cluster.clone(), name.clone()));
            }
            _ = ticks.tick() => while connections.try_join_next().is_some() {},
        }
    }
}

async fn serve_connection(stream: TcpStream, cluster: Shared, name: String) {
    stream.set_nodelay(true).unwrap();
    let Ok(stream) = tokio_rustls::TlsAcceptor::from(Arc::clone(&CERTIFICATES.config)).accept(stream).await else {
        return;
    };
    let is_anonymous = stream.get_ref().1.peer_certificates().is_none();
    let service = hyper::service::service_fn(|request| respond(request, &cluster, &name, is_anonymous));
    let io = hyper_util::rt::TokioIo::new(stream);
    let _ = hyper::server::conn::http1::Builder::new().serve_connection(io, service).await;
}

async fn respond(
    request: Request<Incoming>,
    cluster: &Shared,
    name: &str,
    is_anonymous: bool,
) -> Result<Response<Full<Bytes>>, Infallible> {
    let (head, body) = request.into_parts();
    let body = body.collect().await.map(|body| body.to_bytes()).unwrap_or_default();
    let (method, path, query) = (head.method.as_str(), head.uri.path(), head.uri.query().unwrap_or_default());
    let query = query.replace("%3D", "=").replace("%2C", ",").replace("%2F", "/").replace("%21", "!");
    // A probe that fails is measured downtime, and no unknown value.
    let is_probe = head.headers.get("user-agent").is_some_and(|agent| agent == "belay-probe");
    let is_for_blame = head.headers.get("user-agent").is_some_and(|agent| agent == "belay-changes");
    let read = format!("{}{}", if is_for_blame { "changes " } else { "" }, name_of_read(method, path, &query));
    let failure = if is_probe { None } else { cluster.lock().begin_read(name, &read) };
    let (status, text) = match failure {
        Some(Failure::Error) => failure_status(500),
        Some(Failure::Garbage) => (if is_anonymous { 502 } else { 200 }, "<html>a proxy's page".to_owned()),
        Some(Failure::Timeout) => std::future::pending().await,
        None => {
            let mut cluster = cluster.lock();
            let node = cluster.node(name).clone();
            match is_anonymous {
                _ if !cluster.serves(&node) => failure_status(503),
                true => failure_status(if cluster.has_defect(&node, Defect::AllowsAnonymous) { 403 } else { 401 }),
                false => answer(&mut cluster, &node, (method, path, &query), &body)
                    .map_or_else(|| failure_status(404), |text| (200, text)),
            }
        }
    };
    if method != "GET" && path.contains("/ops/") && !path.ends_with("/eviction") {
        cluster.lock().restarts.writes += 1;
        cluster.lock().reconcile();
    }
    if cluster.lock().is_belay_killed() {
        std::future::pending::<()>().await;
    }
    Ok(Response::builder().status(status).header("content-type", "application/json").body(text.into()).unwrap())
}

/// The same in every run, so without the names of Belay's own objects.
fn name_of_read(method: &str, path: &str, query: &str) -> String {
    let path: Vec<&str> =
        path.split('/').map(|part| if part.starts_with("belay-") { "belay-*" } else { part }).collect();
    let selects = selectors(query, "labelSelector").chain(selectors(query, "fieldSelector"));
    let keys: String = selects.map(|(key, _)| format!(" {key}")).collect();
    format!("{method} {}{keys}", path.join("/"))
}

fn selectors<'a>(query: &'a str, kind: &'a str) -> impl Iterator<Item = (&'a str, Option<&'a str>)> {
    let terms = query.split('&').filter_map(move |pair| pair.strip_prefix(kind)?.strip_prefix('='));
    terms
        .flat_map(|terms| terms.split(','))
        .map(|term| term.split_once('=').map_or((term, None), |(k, v)| (k, Some(v))))
}

fn failure_status(code: u16) -> (u16, String) {
    let reason = if code == 404 { "NotFound" } else { "InternalError" };
    (
        code,
        json!({ "kind": "Status", "status": "Failure", "code": code, "reason": reason, "message": reason }).to_string(),
    )
}

/// `None` is status 404.
fn answer(cluster: &mut Cluster, at: &Node, (method, path, query): (&str, &str, &str), body: &[u8]) -> Option<String> {
    match path {
        "/version" => return Some(json!({ "gitVersion": at.version }).to_string()),
        "/readyz" if cluster.has_defect(at, Defect::DamagesData) => return None,
        "/readyz" => return Some("[+]ping ok\n[+]etcd ok\n".to_owned()),
        "/metrics" => return Some("process_start_time_seconds 1\n".to_owned()),
        "/apis/authorization.k8s.io/v1" => return Some(json!({ "resources": ["subjectaccessreviews"] }).to_string()),
        _ if path.ends_with("/subjectaccessreviews") => {
            return Some(json!({ "metadata": {}, "spec": {}, "status": { "allowed": false } }).to_string());
        }
        _ if path.ends_with("/proxy/stats/summary") => return Some(cluster.memory_summary().to_string()),
        _ if path.ends_with("/proxy/configz") => return Some(json!({ "kubeletconfig": {} }).to_string()),
        _ if path.contains("/ops/") && path.ends_with("/log") => return Some(format!("starting\n{LAST_WORDS}\n")),
        _ if path.ends_with("/proxy/healthz") || path.ends_with("/log") => return Some("ok".to_owned()),
        _ => {}
    }
    let parts: Vec<&str> = path.split('/').skip(if path.starts_with("/api/") { 3 } else { 4 }).collect();
    let (namespace, resource, name) = match parts.as_slice() {
        ["namespaces", namespace, resource, rest @ ..] => (Some(*namespace), *resource, rest.first().copied()),
        [resource, rest @ ..] => (None, *resource, rest.first().copied()),
        [] => return None,
    };
    let mut found = objects(cluster, at, resource);
    found.retain(|it| namespace.is_none_or(|name| it["metadata"]["namespace"] == name) && is_selected(it, query));
    let Some(name) = name else {
        if method == "POST" {
            return Some(create(cluster, (resource, namespace), serde_json::from_slice(body).unwrap()).to_string());
        }
        return Some(json!({ "metadata": { "resourceVersion": "900" }, "items": found }).to_string());
    };
    let object = found.into_iter().find(|it| it["metadata"]["name"] == name)?;
    if method == "DELETE" {
        cluster.objects.remove(&key_of(resource, &object));
    } else if method == "PATCH"
        && let Some(stored) = cluster.objects.get_mut(&key_of(resource, &object))
    {
        merge(stored, &serde_json::from_slice(body).unwrap());
    }
    Some(object.to_string())
}

fn is_selected(object: &Value, query: &str) -> bool {
    let fits = |found: &Value, wanted: Option<&str>| wanted.map_or(!found.is_null(), |wanted| found == wanted);
    let field = |key: &str| key.split('.').fold(object, |part, name| &part[name]);
    let has_label = |key: &str, value: Option<&str>| fits(&object["metadata"]["labels"][key], value);
    selectors(query, "labelSelector")
        .all(|(key, value)| key.strip_suffix('!').map_or(has_label(key, value), |key| !has_label(key, value)))
        && selectors(query, "fieldSelector").all(|(key, value)| key.ends_with('!') || fits(field(key), value))
}

fn create(cluster: &mut Cluster, (resource, namespace): (&str, Option<&str>), mut object: Value) -> Value {
    object["metadata"]["namespace"] = json!(namespace);
    object["metadata"]["resourceVersion"] = json!("900");
    if namespace == Some("ops") {
        cluster.admit_pod(&mut object);
        cluster.restarts.copies.push(object.clone());
    } else if resource == "pods" {
        cluster.changes.extend(object["spec"]["volumes"].is_array().then(|| "canary volume".to_owned()));
        let ready = json!([{ "type": "PodScheduled", "status": "True" }, { "type": "Ready", "status": "True" }]);
        object["status"] = json!({ "phase": "Running", "conditions": ready });
    }
    cluster.objects.entry(key_of(resource, &object)).or_insert(object).clone()
}
