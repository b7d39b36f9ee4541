package k3s

import (
	"os"
	"strconv"
	"time"
)

// ClockDir has the files of package clock, on a machine whose time of day is set.
const ClockDir = "/log"

// now reads the file itself, because Go does not ask the C library for the time.
func now() time.Time {
	offset, _ := clockOffset()
	return time.Now().Add(offset)
}

func clockOffset() (offset time.Duration, isSet bool) {
	text, err := os.ReadFile(ClockDir + "/clock")
	seconds, _ := strconv.Atoi(string(text))
	return time.Duration(seconds) * time.Second, err == nil
}
