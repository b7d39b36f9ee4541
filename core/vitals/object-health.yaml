# The objects that must stay healthy in an upgrade. Belay reads the first of `versions` that the cluster serves.
#
# ready     the condition that is True on a healthy object, and False on an unhealthy one
# errors    conditions that only an unhealthy object has
# degraded  fields, with the value that makes the object unhealthy
# signs     texts in the reason or the message that point to the upgrade
# source    the fields that a commit in Git changes. If one has changed, no sign counts

- kind: APIService
  group: apiregistration.k8s.io
  resource: apiservices
  versions: [v1]
  ready: Available
  # Its pods are ready, but the API server cannot talk to them.
  signs: [FailedDiscoveryCheck]
  source: [/spec]

- kind: Kustomization
  group: kustomize.toolkit.fluxcd.io
  resource: kustomizations
  versions: [v1]
  ready: Ready
  signs: [field not declared in schema]
  source: [/metadata/generation, /status/lastAttemptedRevision]

- kind: HelmRelease
  group: helm.toolkit.fluxcd.io
  resource: helmreleases
  versions: [v2, v2beta2, v2beta1]
  ready: Ready
  signs: [field not declared in schema]
  source: [/metadata/generation, /status/lastAttemptedRevision, /status/lastAttemptedConfigDigest]

- kind: GitRepository
  group: source.toolkit.fluxcd.io
  resource: gitrepositories
  versions: [v1]
  ready: Ready

- kind: OCIRepository
  group: source.toolkit.fluxcd.io
  resource: ocirepositories
  versions: [v1, v1beta2]
  ready: Ready

- kind: HelmRepository
  group: source.toolkit.fluxcd.io
  resource: helmrepositories
  versions: [v1, v1beta2]
  ready: Ready

- kind: Bucket
  group: source.toolkit.fluxcd.io
  resource: buckets
  versions: [v1, v1beta2]
  ready: Ready

- kind: Application
  group: argoproj.io
  resource: applications
  versions: [v1alpha1]
  errors: [ComparisonError, InvalidSpecError, SyncError, UnknownError]
  degraded: { /status/health/status: Degraded }
  # Argo CD compares objects by a built-in schema, which lacks the fields of later Kubernetes versions:
  # https://github.com/argoproj/argo-cd/issues/17548
  signs: [field not declared in schema]
  # Its generation grows with every change of its status.
  source: [/spec, /status/sync/revision, /status/sync/revisions]
