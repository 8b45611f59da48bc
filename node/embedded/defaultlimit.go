package embedded

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"weir/node/config"
	"weir/node/host/sysinfo"
)

// The default of max_file_store follows the free space of the disk. A start on a disk that another program has filled would thus get a limit
// below what the server has stored, and the queues of leaf connections would drop messages to meet it. So the data directory keeps the default
// of the last start.

// defaultLimitFile has that default as a decimal number of bytes.
const defaultLimitFile = "default-limit"

// resolveDefaultLimit gives max_file_store its default unless it is configured.
func (s *settings) resolveDefaultLimit() {
	j := &s.JetStream
	if j.MaxFileBytes != config.Dynamic {
		return
	}

	// Without a readable number, the limit is that of a first start.
	text, _ := os.ReadFile(filepath.Join(s.dataDir, defaultLimitFile))
	former, _ := strconv.ParseInt(string(text), 10, 64)
	j.MaxFileBytes = sysinfo.DiskLimitAfter(s.dataDir, former)
	s.newDefaultLimit = j.MaxFileBytes != former
}

// saveDefaultLimit follows the opening of the data directory. A failure leaves the file of an earlier start as it is.
func (p *process) saveDefaultLimit() {
	if !p.newDefaultLimit {
		return
	}

	name := filepath.Join(p.dataDir, defaultLimitFile)
	err := os.WriteFile(name+".new", strconv.AppendInt(nil, p.JetStream.MaxFileBytes, 10), 0o600)
	if err == nil {
		err = os.Rename(name+".new", name)
	}
	if err != nil {
		p.log.Warn(fmt.Sprintf("The default of max_file_store cannot be saved, so a start on a full disk may lower it; set max_file_store: %v", err))
	}
}
