package labtest

import (
	"cmp"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
)

// SampleSeed reads BELAY_LAB_SAMPLE, by which `./dev test --all` and the shares keep each test short.
func SampleSeed() (seed uint64, isSample bool) {
	seed, err := strconv.ParseUint(os.Getenv("BELAY_LAB_SAMPLE"), 10, 64)
	return seed, err == nil
}

// Some returns the rows of a table. A sample has only n of them, in their order.
func Some[Row any](n int, rows []Row) []Row { return draw(n, rows) }

// OnePart runs the parts of a test in their order. A sample runs one of them, so each must also work as the first.
func OnePart(parts ...func()) {
	for _, part := range draw(1, parts) {
		part()
	}
}

// SomeByName is Some for a table whose rows have names.
func SomeByName[Name cmp.Ordered, Row any](n int, rows map[Name]Row) map[Name]Row {
	drawn := map[Name]Row{}
	for _, name := range draw(n, slices.Sorted(maps.Keys(rows))) {
		drawn[name] = rows[name]
	}
	return drawn
}

// Each call draws for itself. Otherwise two tables of one length would always give the same row.
func draw[Row any](n int, rows []Row) []Row {
	_, file, line, _ := runtime.Caller(2)
	return SomeFor(filepath.Base(file)+strconv.Itoa(line), n, rows)
}

// SomeFor is Some for a function that several tests share. Each name gets a draw of its own.
func SomeFor[Row any](name string, n int, rows []Row) []Row {
	seed, isSample := SampleSeed()
	if !isSample || n >= len(rows) {
		return rows
	}
	stream := uint64(crc32.ChecksumIEEE([]byte(name))) + uint64(len(rows))
	places := rand.New(rand.NewPCG(seed, stream)).Perm(len(rows))[:n]
	slices.Sort(places)
	var drawn []Row
	for _, place := range places {
		drawn = append(drawn, rows[place])
	}
	return drawn
}
