package mapping

import "hash/crc32"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checksum returns mqtt.Op.Checksum. It is part of the rules, since all servers must compute the same.
func Checksum(topic, payload []byte) uint32 {
	return crc32.Update(crc32.Checksum(topic, castagnoli)+uint32(len(topic)), castagnoli, payload)
}
