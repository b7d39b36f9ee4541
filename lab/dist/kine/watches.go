package main

import (
	"time"

	"google.golang.org/grpc"
)

// endWatchesFirst lets the watches of a broken stream end by their context, before kine closes their channels of progress. A
// watch spins on that closed channel (pkg/server/watch.go of kine), which costs a second at each stop of K3s.
func endWatchesFirst(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	return handle(server, lateError{stream})
}

type lateError struct{ grpc.ServerStream }

func (s lateError) RecvMsg(message any) error {
	err := s.ServerStream.RecvMsg(message)
	if err != nil {
		time.Sleep(100 * time.Millisecond)
	}
	return err
}
