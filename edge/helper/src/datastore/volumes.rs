//! The PersistentVolumes in a datastore whose files are in a directory on a node.

use belay_objects::{Field, Object};
use belay_steps::VolumeDirectory;

use crate::datastore::Datastore;

// The numbers are those of `core/v1/generated.proto` in k8s.io/api.
const SPEC: Field = Field(2, "spec");
const SOURCE: Field = Field(2, "persistentVolumeSource");
const LOCAL_SOURCES: [Field; 2] = [Field(3, "hostPath"), Field(20, "local")];
const CLAIM: Field = Field(4, "claimRef");
const AFFINITY: [Field; 2] = [Field(9, "nodeAffinity"), Field(1, "required")];
const NODE_KEYS: [&[u8]; 2] = [b"kubernetes.io/hostname", b"metadata.name"];

/// # Errors
/// If the datastore or one of its volumes cannot be read, for example because it is encrypted.
pub(crate) fn local_volumes(datastore: &Datastore) -> Result<Vec<VolumeDirectory>, String> {
    let mut found = Vec::new();
    for (_, value) in datastore.below("/registry/persistentvolumes/").map_err(|error| error.to_string())? {
        found.extend(directory_of(&Object::decode(&value).map_err(|_| "one is encrypted, or in an unknown format")?));
    }
    found.sort_unstable();
    Ok(found)
}

fn directory_of(volume: &Object<'_>) -> Option<VolumeDirectory> {
    let spec = volume.body().get(SPEC)?;
    let source = spec.inlined(SOURCE)?;
    let path = LOCAL_SOURCES.into_iter().find_map(|kind| source.at(&[kind, Field(1, "path")]))?;
    let of_claim = |field| Some(spec.at(&[CLAIM, field])?.text().into_owned());
    let claim = of_claim(Field(2, "namespace")).zip(of_claim(Field(3, "name")));
    let terms = spec.at(&AFFINITY).into_iter().flat_map(|it| it.all(Field(1, "nodeSelectorTerms")));
    let nodes: Vec<String> = terms
        .flat_map(|term| term.all(Field(1, "matchExpressions")).chain(term.all(Field(2, "matchFields"))))
        .filter(|it| it.get(Field(1, "key")).is_some_and(|key| NODE_KEYS.contains(&key.raw())))
        .filter(|it| it.get(Field(2, "operator")).is_some_and(|operator| operator.raw() == b"In"))
        .flat_map(|it| it.all(Field(3, "values")).map(|node| node.text().into_owned()))
        .collect();
    Some(VolumeDirectory {
        volume: String::from_utf8_lossy(volume.meta().name).into_owned(),
        claim: claim.map(|(namespace, name)| format!("{namespace}/{name}")),
        path: path.text().into_owned(),
        node: <[String; 1]>::try_from(nodes).ok().map(|[node]| node),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A length-delimited field of protobuf.
    fn field(number: u16, parts: &[&[u8]]) -> Vec<u8> {
        let varint = |n: usize| if n < 128 { vec![n as u8] } else { vec![n as u8 | 128, (n >> 7) as u8] };
        [varint(usize::from(number) << 3 | 2), varint(parts.concat().len()), parts.concat()].concat()
    }

    fn read(source: u16, nodes: &[&[u8]]) -> Option<VolumeDirectory> {
        let values: Vec<u8> = nodes.iter().flat_map(|node| field(3, &[node])).collect();
        let wanted = field(1, &[&field(1, &[b"kubernetes.io/hostname"]), &field(2, &[b"In"]), &values]);
        let spec = [
            field(2, &[&field(source, &[&field(1, &[b"/data"])])]),
            field(4, &[&field(2, &[b"shop"]), &field(3, &[b"db"])]),
            field(9, &[&field(1, &[&field(1, &[&wanted])])]),
        ];
        let kind = field(1, &[&field(1, &[b"v1"]), &field(2, &[b"PersistentVolume"])]);
        let body = field(2, &[&field(1, &[&field(1, &[b"pvc-1"])]), &field(2, &[&spec.concat()])]);
        directory_of(&Object::decode(&[b"k8s\0".as_slice(), &kind, &body].concat()).unwrap())
    }

    #[test]
    fn local_and_host_path_volumes_are_found_with_their_claim_and_node() {
        let (claim, node) = (Some("shop/db".to_owned()), Some("n1".to_owned()));
        let expected = VolumeDirectory { volume: "pvc-1".into(), claim, path: "/data".into(), node };
        assert_eq!([read(3, &[b"n1"]), read(20, &[b"n1"])], [Some(expected.clone()), Some(expected)]);
        assert_eq!(read(20, &[b"n1", b"n2"]).unwrap().node, None);
        assert_eq!(read(5, &[b"n1"]), None, "an NFS volume");
    }
}
