package children

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
)

// ErrAsked is why the context of Watch ended, if somebody wanted it.
var ErrAsked = errors.New("asked to stop")

// Watch returns a context that ends when this process is asked to stop, or when
// a child ends by itself: on K3s, where all are one process, one falls, all fall.
func (s *Set) Watch() (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(context.Background())
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	go func() {
		select {
		case <-signals:
			cancel(ErrAsked)
		case exit := <-s.Exits():
			cancel(fmt.Errorf("%s exited: %v", exit.Name, exit.Err))
		}
	}()
	return ctx, cancel
}
