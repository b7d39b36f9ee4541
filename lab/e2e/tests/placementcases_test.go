package tests

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
)

// fields is an object of Kubernetes, or a part of one.
type fields = map[string]any

const (
	hostLabel   = "kubernetes.io/hostname"
	zoneLabel   = "topology.kubernetes.io/zone"
	cordonTaint = "node.kubernetes.io/unschedulable"
)

// placementCase is a small cluster whose Deployment web has to leave n1. All cases share one API and n1. Each has its own
// namespaces, and its name is a label of its nodes.
//
// How many replicas find a node never depends on which node the scheduler likes best.
type placementCase struct {
	*rand.Rand
	name    string
	traits  []string
	nodes   []*madeUpNode
	objects []fields // volumes, claims, and the pods that do not move

	replicas        int
	spec, container fields // of web
	affinity        fields
	// toleratesCordon keeps the case's label off n1, or the scheduler could choose n1 again.
	toleratesCordon bool
}

type madeUpNode struct {
	name               string
	labels, spec, room fields
}

var placementTraits = map[string]func(*placementCase){
	"selector":                (*placementCase).addSelector,
	"node affinity":           (*placementCase).addNodeAffinity,
	"taints":                  (*placementCase).addTaints,
	"cordons":                 (*placementCase).addCordons,
	"volumes":                 (*placementCase).addVolumes,
	"requests":                (*placementCase).addRequests,
	"pod count":               (*placementCase).addPodLimits,
	"host ports":              (*placementCase).addHostPorts,
	"pod affinity":            func(c *placementCase) { c.addPodTerms("podAffinity") },
	"pod anti-affinity":       func(c *placementCase) { c.addPodTerms("podAntiAffinity") },
	"anti-affinity of others": (*placementCase).addUnwillingNeighbours,
	"spread":                  (*placementCase).addSpread,
}

func oneOf[T any](c *placementCase, all ...T) T { return all[c.IntN(len(all))] }

func (c *placementCase) oneIn(n int) bool { return c.IntN(n) == 0 }

func (c *placementCase) oneOrTwo(draw func() fields) []fields {
	if c.oneIn(3) {
		return []fields{draw(), draw()}
	}
	return []fields{draw()}
}

// newPlacementCase takes the traits in turn, and adds up to two others.
func newPlacementCase(seed uint64, number int) *placementCase {
	c := &placementCase{Rand: rand.New(rand.NewPCG(seed, uint64(number))), name: fmt.Sprintf("c%03d", number)}
	c.replicas, c.container, c.affinity = 1+c.IntN(3), containerWith("main", nil), fields{}
	c.spec = fields{"nodeSelector": fields{c.name: "yes"}, "containers": []fields{c.container}, "affinity": c.affinity}
	for i := range 1 + c.IntN(3) {
		name := fmt.Sprintf("%s-%d", c.name, i)
		labels := fields{c.name: "yes", hostLabel: name}
		for _, key := range []string{zoneLabel, "disk", "generation"} {
			if !c.oneIn(6) {
				labels[key] = c.valueOf(key)
			}
		}
		c.nodes = append(c.nodes, &madeUpNode{name, labels, fields{}, fields{"cpu": "4", "memory": "8Gi", "pods": "110"}})
	}
	all := slices.Sorted(maps.Keys(placementTraits))
	c.traits = []string{all[number%len(all)]}
	for range oneOf(c, 0, 0, 1, 1, 2) {
		c.traits = append(c.traits, oneOf(c, all...))
	}
	slices.Sort(c.traits)
	c.traits = slices.Compact(c.traits)
	for _, trait := range c.traits {
		placementTraits[trait](c)
	}
	return c
}

func (c *placementCase) valueOf(label string) string {
	switch label {
	case zoneLabel:
		return oneOf(c, "a", "b", "c")
	case "disk":
		return oneOf(c, "ssd", "hdd")
	case "generation":
		return oneOf(c, "2", "9", "10")
	}
	if c.oneIn(3) {
		return "n1"
	}
	return oneOf(c, c.nodes...).name
}

func (c *placementCase) addSelector() {
	key := oneOf(c, zoneLabel, "disk", "generation", hostLabel)
	c.spec["nodeSelector"] = fields{c.name: "yes", key: c.valueOf(key)}
}

func expressionOf(key, operator string, values ...string) fields {
	return fields{"key": key, "operator": operator, "values": values}
}

func (c *placementCase) nodeExpression() fields {
	key := oneOf(c, zoneLabel, "disk", hostLabel)
	return oneOf(c,
		expressionOf(key, oneOf(c, "In", "NotIn"), c.valueOf(key), c.valueOf(key)),
		expressionOf(key, oneOf(c, "Exists", "DoesNotExist")),
		expressionOf("generation", oneOf(c, "Gt", "Lt"), c.valueOf("generation")))
}

func requiring(what any) fields {
	return fields{"requiredDuringSchedulingIgnoredDuringExecution": what}
}

func (c *placementCase) addNodeAffinity() {
	c.affinity["nodeAffinity"] = requiring(fields{"nodeSelectorTerms": c.oneOrTwo(func() fields {
		term := fields{} // an empty one matches no node
		if !c.oneIn(5) {
			term["matchExpressions"] = c.oneOrTwo(c.nodeExpression)
		}
		if c.oneIn(3) {
			term["matchFields"] = []fields{expressionOf("metadata.name", oneOf(c, "In", "NotIn"), c.valueOf(hostLabel))}
		}
		return term
	})})
}

func appendTo(object fields, key string, more ...fields) {
	list, _ := object[key].([]fields)
	object[key] = append(list, more...)
}

func (c *placementCase) addTaints() {
	for _, n := range c.nodes {
		for _, key := range []string{"team", "spot"}[:oneOf(c, 1, 1, 2)] {
			effect := oneOf(c, "NoSchedule", "NoSchedule", "NoExecute", "PreferNoSchedule")
			appendTo(n.spec, "taints", fields{"key": key, "value": oneOf(c, "x", ""), "effect": effect})
		}
	}
	appendTo(c.spec, "tolerations", c.oneOrTwo(func() fields {
		key, effect := oneOf(c, "team", "team", "team", "spot", ""), oneOf(c, "", "NoSchedule", "NoExecute")
		if key == "" || c.oneIn(3) {
			c.toleratesCordon = c.toleratesCordon || key == "" && effect != "NoExecute"
			return fields{"key": key, "operator": "Exists", "effect": effect}
		}
		return fields{"key": key, "operator": oneOf(c, "", "Equal"), "value": oneOf(c, "x", ""), "effect": effect}
	})...)
}

func (c *placementCase) addCordons() {
	for _, n := range c.nodes {
		if !c.oneIn(3) {
			n.spec["unschedulable"] = true
			appendTo(n.spec, "taints", fields{"key": cordonTaint, "effect": "NoSchedule"})
		}
	}
	if c.oneIn(5) {
		c.toleratesCordon = true
		appendTo(c.spec, "tolerations", fields{"key": cordonTaint, "operator": "Exists"})
	}
}

func (c *placementCase) addVolumes() {
	for i := range oneOf(c, 1, 1, 2) {
		name, size, modes := fmt.Sprintf("%s-%d", c.name, i), fields{"storage": "1Gi"}, []string{"ReadWriteMany"}
		volume := fields{"capacity": size, "accessModes": modes, "claimRef": fields{"namespace": c.name, "name": name},
			"csi": fields{"driver": "disks.example", "volumeHandle": name}}
		if !c.oneIn(5) {
			volume["nodeAffinity"] = fields{"required": fields{"nodeSelectorTerms": c.oneOrTwo(func() fields {
				where := oneOf(c, expressionOf(zoneLabel, "In", "a"), expressionOf(hostLabel, "In", "n1", c.valueOf(hostLabel)), c.nodeExpression())
				return fields{"matchExpressions": []fields{where}}
			})}}
		}
		bound := fields{"phase": "Bound"}
		c.objects = append(c.objects,
			fields{"kind": "PersistentVolume", "metadata": fields{"name": name}, "spec": volume, "status": bound},
			fields{"kind": "PersistentVolumeClaim", "status": bound,
				"metadata": fields{"name": name, "namespace": c.name, "annotations": fields{"pv.kubernetes.io/bind-completed": "yes"}},
				"spec":     fields{"volumeName": name, "accessModes": modes, "resources": fields{"requests": size}}})
		appendTo(c.spec, "volumes", fields{"name": name, "persistentVolumeClaim": fields{"claimName": name}})
	}
}

func containerWith(name string, more fields) fields {
	container := fields{"name": name, "image": "registry.example/app:1"}
	maps.Copy(container, more)
	return container
}

// addRequests counts in small units, so that many pods fit exactly or just not.
func (c *placementCase) addRequests() {
	resource := oneOf(c, "cpu", "cpu", "memory", "ephemeral-storage", "example.com/gpu")
	amount := func(units int) string {
		switch resource {
		case "cpu":
			return fmt.Sprintf("%dm", units*250)
		case "example.com/gpu":
			return fmt.Sprint(units)
		}
		return oneOf(c, fmt.Sprintf("%dMi", units*512), fmt.Sprint(units<<29), fmt.Sprintf("%dM", units*512))
	}
	asks := func(most int) fields {
		list := fields{resource: amount(1 + c.IntN(most))}
		return fields{"resources": fields{"requests": list, "limits": list}}
	}
	maps.Copy(c.container, asks(2))
	if c.oneIn(3) {
		appendTo(c.spec, "containers", containerWith("second", asks(1)))
	}
	for i := range c.IntN(3) {
		sidecar := asks(2)
		sidecar["restartPolicy"] = "Always"
		appendTo(c.spec, "initContainers", containerWith(fmt.Sprint("init", i), oneOf(c, sidecar, asks(5))))
	}
	for _, n := range c.nodes {
		if !c.oneIn(8) {
			n.room[resource] = amount(2 + c.IntN(6))
		}
		if c.oneIn(2) {
			c.addNeighbour(n.name, "other", fields{"containers": []fields{containerWith("main", asks(3))}})
		}
	}
}

func (c *placementCase) addPodLimits() {
	for _, n := range c.nodes {
		n.room["pods"] = oneOf(c, "1", "1", "2", "3")
		c.addNeighbour(n.name, "other", nil)
	}
}

func (c *placementCase) addHostPorts() {
	ports := func() fields {
		return fields{"ports": []fields{{"containerPort": 80, "hostPort": oneOf(c, 80, 80, 80, 80, 80, 81),
			"protocol": oneOf(c, "TCP", "TCP", "TCP", "TCP", "UDP"), "hostIP": oneOf(c, "", "0.0.0.0", "192.0.2.1", "192.0.2.2")}}}
	}
	maps.Copy(c.container, ports())
	for _, n := range c.nodes {
		c.addNeighbour(n.name, "other", fields{"containers": []fields{containerWith("main", ports())}})
	}
}

func (c *placementCase) selectorOf(app string) fields {
	return oneOf(c, fields{"matchLabels": fields{"app": app}}, fields{"matchExpressions": []fields{expressionOf("app", "In", app, "none")}})
}

func (c *placementCase) podTerm(app string) fields {
	term := fields{"topologyKey": oneOf(c, hostLabel, zoneLabel), "labelSelector": c.selectorOf(app)}
	maps.Copy(term, oneOf(c, nil, nil, nil,
		fields{"namespaces": c.namespaces()[c.IntN(2):]},
		fields{"namespaceSelector": fields{"matchLabels": fields{"case": c.name}}}))
	return term
}

func (c *placementCase) addPodTerms(kind string) {
	c.affinity[kind] = requiring(c.oneOrTwo(func() fields {
		app := oneOf(c, "web", "cache")
		term := c.podTerm(app)
		if app == "web" && (kind == "podAffinity" || term["topologyKey"] == zoneLabel) {
			c.replicas = 1 // the place of the first would decide about the others
		}
		for range c.IntN(len(c.nodes) + 3) {
			c.addNeighbour(c.valueOf(hostLabel), app, nil)
		}
		return term
	}))
}

func (c *placementCase) addUnwillingNeighbours() {
	for range len(c.nodes) + 2 {
		term := c.podTerm(oneOf(c, "web", "web", "web", "none"))
		c.addNeighbour(c.valueOf(hostLabel), "other", fields{"affinity": fields{"podAntiAffinity": requiring([]fields{term})}})
	}
}

func (c *placementCase) addSpread() {
	keys := oneOf(c, []string{hostLabel}, []string{zoneLabel}, []string{zoneLabel}, []string{hostLabel, zoneLabel})
	if len(keys) > 1 {
		c.replicas = 1 // the place of the first would decide about the others
	}
	app := oneOf(c, "web", "web", "web", "cache")
	for _, key := range keys {
		constraint := fields{"topologyKey": key, "maxSkew": oneOf(c, 1, 1, 2), "whenUnsatisfiable": "DoNotSchedule", "labelSelector": c.selectorOf(app)}
		maps.Copy(constraint, oneOf(c, nil, nil,
			fields{"whenUnsatisfiable": "ScheduleAnyway"},
			fields{"nodeAffinityPolicy": "Ignore"},
			fields{"nodeTaintsPolicy": "Honor"},
			fields{"nodeTaintsPolicy": "Honor", "minDomains": 2 + c.IntN(2)}))
		appendTo(c.spec, "topologySpreadConstraints", constraint)
	}
	for range 1 + c.IntN(3*len(c.nodes)) {
		c.addNeighbour(c.valueOf(hostLabel), app, nil)
	}
}

func (c *placementCase) namespaces() []string { return []string{c.name, c.name + "-other"} }

// addNeighbour adds a pod that no drain moves. Some are in the other namespace, and some have ended.
func (c *placementCase) addNeighbour(node, app string, more fields) {
	name, spec := fmt.Sprint("neighbour-", len(c.objects)), fields{"nodeName": node, "containers": []fields{containerWith("main", nil)}}
	maps.Copy(spec, more)
	pod := ownedPod(c.namespaces()[oneOf(c, 0, 0, 0, 0, 1)], name, "DaemonSet", name, fields{"app": app}, spec)
	if c.oneIn(8) {
		pod["status"] = fields{"phase": oneOf(c, "Succeeded", "Failed")}
	}
	c.objects = append(c.objects, pod)
}

func ownedPod(namespace, name, ownerKind, owner string, labels, spec fields) fields {
	owners := []fields{{"apiVersion": "apps/v1", "kind": ownerKind, "name": owner, "uid": namespace + owner, "controller": true}}
	pod := fields{"kind": "Pod", "spec": spec, "metadata": fields{"namespace": namespace, "name": name, "labels": labels, "ownerReferences": owners}}
	if spec["nodeName"] != "" {
		pod["status"] = fields{"phase": "Running", "conditions": []fields{{"type": "Ready", "status": "True"}}}
	}
	return pod
}

// web returns the replicas on a node, or their successors if it is empty.
func (c *placementCase) web(node string) (pods []fields) {
	spec := maps.Clone(c.spec)
	spec["nodeName"] = node
	for i := range c.replicas {
		labels := fields{"app": "web", "pod-template-hash": "abc"}
		pods = append(pods, ownedPod(c.name, fmt.Sprint("web-abc-", i), "ReplicaSet", "web-abc", labels, spec))
	}
	return pods
}

// beforeDrain returns all objects of the case, in an order in which the API takes them.
func (c *placementCase) beforeDrain(version string) (all []fields) {
	for _, name := range c.namespaces() {
		all = append(all, fields{"kind": "Namespace", "metadata": fields{"name": name, "labels": fields{"case": c.name}}})
	}
	for _, n := range c.nodes {
		status := fields{"allocatable": n.room, "nodeInfo": fields{"kubeletVersion": version}, "conditions": []fields{{"type": "Ready", "status": "True"}}}
		all = append(all, fields{"kind": "Node", "metadata": fields{"name": n.name, "labels": n.labels}, "spec": n.spec, "status": status})
	}
	return slices.Concat(all, c.objects, c.web("n1"))
}
