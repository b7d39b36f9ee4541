package lab

import (
	"context"
	"errors"
)

// With makes a lab for as long as use needs it. It first removes what a killed process has left under this name.
func With(ctx context.Context, name string, progress func(string), use func(*Lab) error) (err error) {
	if err := Remove(ctx, name); err != nil {
		return err
	}
	l, err := Open(ctx, name)
	if err != nil {
		return err
	}
	l.Progress = progress
	defer func() { err = errors.Join(err, l.Down(context.WithoutCancel(ctx))) }()
	return use(l)
}
