package main

import (
	"context"
	"sync"

	"github.com/k3s-io/kine/pkg/server"
)

// inOrder lets one write commit after the other. On MySQL and PostgreSQL a row can show before one with a lower id, and a watch
// that begins then never gets the lower one (issue 676 of k3s-io/kine). An API server that misses an APIService never gets ready.
type inOrder struct {
	server.Backend
	writes sync.Mutex
}

func (b *inOrder) Create(ctx context.Context, key string, value []byte, lease int64) (int64, error) {
	b.writes.Lock()
	defer b.writes.Unlock()
	return b.Backend.Create(ctx, key, value, lease)
}

func (b *inOrder) Update(ctx context.Context, key string, value []byte, revision, lease int64) (int64, *server.KeyValue, bool, error) {
	b.writes.Lock()
	defer b.writes.Unlock()
	return b.Backend.Update(ctx, key, value, revision, lease)
}

func (b *inOrder) Delete(ctx context.Context, key string, revision int64) (int64, *server.KeyValue, bool, error) {
	b.writes.Lock()
	defer b.writes.Unlock()
	return b.Backend.Delete(ctx, key, revision)
}
