//go:build !v1.37

package components

import (
	"context"
	"time"

	cadvisorapi "github.com/google/cadvisor/info/v1"
	cadvisorapiv2 "github.com/google/cadvisor/info/v2"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// containerMemory is what each container is said to use.
const containerMemory = 16 << 20

// ContainerInfoV2 lets /stats/summary report half of the memory as available. The eviction manager asks for fresh figures and
// gets none, because it must not evict pods when the disk of the host is full.
func (m *machine) ContainerInfoV2(name string, options cadvisorapiv2.RequestOptions) (map[string]cadvisorapiv2.ContainerInfo, error) {
	if name != "/" || options.MaxAge != nil {
		return map[string]cadvisorapiv2.ContainerInfo{}, nil
	}
	return map[string]cadvisorapiv2.ContainerInfo{name: {
		Spec:  cadvisorapiv2.ContainerSpec{HasMemory: true, Memory: cadvisorapiv2.MemorySpec{Limit: memory()}},
		Stats: []*cadvisorapiv2.ContainerStats{{Timestamp: time.Now(), Memory: &cadvisorapi.MemoryStats{WorkingSet: memory() / 2}}},
	}}, nil
}

// ListContainerStats feeds the pods of /stats/summary.
func (r *runtimeService) ListContainerStats(ctx context.Context, _ *runtimeapi.ContainerStatsFilter) ([]*runtimeapi.ContainerStats, error) {
	all, err := r.ListContainers(ctx, nil)
	var stats []*runtimeapi.ContainerStats
	for _, c := range all {
		stats = append(stats, &runtimeapi.ContainerStats{
			Attributes: &runtimeapi.ContainerAttributes{Id: c.Id, Metadata: c.Metadata},
			Memory:     &runtimeapi.MemoryUsage{Timestamp: time.Now().UnixNano(), WorkingSetBytes: &runtimeapi.UInt64Value{Value: containerMemory}},
		})
	}
	return stats, err
}
