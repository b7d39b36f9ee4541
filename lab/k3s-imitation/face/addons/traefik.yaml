apiVersion: helm.cattle.io/v1
kind: HelmChart
metadata:
  name: traefik-crd
  namespace: kube-system
  annotations: {objectset.rio.cattle.io/owner-gvk: "k3s.cattle.io/v1, Kind=Addon", objectset.rio.cattle.io/owner-name: traefik}
spec:
  chart: https://%{KUBERNETES_API}%/static/charts/traefik-crd-%{CHART}%.tgz
---
apiVersion: helm.cattle.io/v1
kind: HelmChart
metadata:
  name: traefik
  namespace: kube-system
  annotations: {objectset.rio.cattle.io/owner-gvk: "k3s.cattle.io/v1, Kind=Addon", objectset.rio.cattle.io/owner-name: traefik}
spec:
  chart: https://%{KUBERNETES_API}%/static/charts/traefik-%{CHART}%.tgz
  # What the imitated job does with a failed release: it never uninstalls one.
  failurePolicy: retry
  valuesContent: |-
    image:
      repository: rancher/mirrored-library-traefik
      tag: "%{VERSION}%"
