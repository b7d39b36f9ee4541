package k3s

import (
	"encoding/binary"
	"hash/crc32"

	"go.etcd.io/bbolt"
)

// field and number are fields of a protobuf message.
func field(n byte, value []byte) []byte {
	return append(binary.AppendUvarint([]byte{n<<3 | 2}, uint64(len(value))), value...)
}

func number(n byte, value uint64) []byte { return binary.AppendUvarint([]byte{n << 3}, value) }

// readRecord reads key, version and value of etcd's mvccpb.KeyValue.
func readRecord(record []byte) (key string, version uint64, value []byte) {
	for len(record) > 0 {
		tag, n := binary.Uvarint(record)
		if n <= 0 {
			return
		}
		size, m := binary.Uvarint(record[n:])
		if m <= 0 {
			return
		}
		record = record[n+m:]
		if tag&7 != 2 {
			if tag>>3 == 4 {
				version = size
			}
			continue
		}
		if size > uint64(len(record)) {
			return
		}
		switch tag >> 3 {
		case 1:
			key = string(record[:size])
		case 5:
			value = record[:size]
		}
		record = record[size:]
	}
	return
}

// beginningOfLog is the log of a member that has just begun a cluster of its own (etcd `server/storage/wal`): frames filled up to
// eight bytes, each with the CRC32C of all data so far.
func beginningOfLog(member []byte) []byte {
	var (
		log []byte
		crc uint32
	)
	frame := func(frame []byte) {
		padding := (8 - len(frame)%8) % 8
		length := uint64(len(frame))
		if padding > 0 {
			length |= uint64(0x80|padding) << 56
		}
		log = binary.LittleEndian.AppendUint64(log, length)
		log = append(append(log, frame...), make([]byte, padding)...)
	}
	record := func(kind uint64, parts ...[]byte) {
		var data []byte
		for _, part := range parts {
			data = append(data, part...)
		}
		crc = crc32.Update(crc, crc32.MakeTable(crc32.Castagnoli), data)
		frame(append(append(number(1, kind), number(2, uint64(crc))...), field(3, data)...))
	}
	frame(append(number(1, 4), number(2, 0)...))
	record(1, number(1, etcdMember), number(2, etcdCluster))
	record(5, number(1, 0), number(2, 0))
	joins := append(append(append(number(1, 0), number(2, 0)...), number(3, etcdMember)...), field(4, member)...)
	record(2, number(1, 1), number(2, 1), number(3, 1), field(4, joins))
	record(3, number(1, 1), number(2, etcdMember), number(3, 1))
	return append(log, make([]byte, 4096)...)
}

// EtcdRows calls each with the last row of every key in a file that nobody has open.
func EtcdRows(path string, each func(revision int64, key string, deleted bool, value []byte) error) error {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistMapType})
	if err != nil {
		return err
	}
	defer db.Close()
	return (&etcd{db: db, versions: map[string]uint64{}}).rows(each)
}
