package belay

import "context"

// StartInSession runs it as from a login: in a scope of systemd's, which a
// shutdown tells to end like everything else. What Start runs is outside of
// all that systemd knows, and is killed at the very end.
func (b *Belay) StartInSession(ctx context.Context, args ...string) (*Process, error) {
	if b.Coordinator != nil {
		return b.Start(ctx, args...) // another machine, which stays up
	}
	return b.start(ctx, append([]string{"systemd-run", "--scope", "--quiet", "--collect", Program}, args...), nil)
}
