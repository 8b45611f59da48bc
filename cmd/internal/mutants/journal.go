package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"sync"
)

// journal keeps the result of every run in a file, one line for each. A measurement that is started again with the same seed finds its
// earlier runs there, and so continues where it was stopped.
type journal struct {
	mutex   sync.Mutex
	file    *os.File
	results map[string]json.RawMessage
}

type journalLine struct {
	Run    string
	Result json.RawMessage
}

// openJournal reads the named journal, or creates it. A line that was cut short is ignored, and its run is repeated.
func openJournal(name string) (*journal, error) {
	file, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(file)
	j := &journal{file: file, results: map[string]json.RawMessage{}}
	for line := range bytes.Lines(text) {
		var l journalLine
		if json.Unmarshal(line, &l) == nil {
			j.results[l.Run] = l.Result
		}
	}
	return j, err
}

// remembered returns the journal's result of the run with the given name. If there is none, it carries out the run and adds the result.
// The name must hold all that the result depends on, including the fingerprint of the program.
func remembered[T any](j *journal, name string, run func() (T, error)) (result T, err error) {
	j.mutex.Lock()
	saved, found := j.results[name]
	j.mutex.Unlock()
	if found {
		err = json.Unmarshal(saved, &result)
		return result, err
	}

	if result, err = run(); err != nil {
		return result, err
	}
	if saved, err = json.Marshal(result); err != nil {
		return result, err
	}
	line, err := json.Marshal(journalLine{Run: name, Result: saved})
	if err != nil {
		return result, err
	}
	j.mutex.Lock()
	defer j.mutex.Unlock()
	j.results[name] = saved
	_, err = fmt.Fprintf(j.file, "\n%s", line)
	return result, err
}

// fingerprint returns a text that changes whenever the content of the named program does.
func fingerprint(path string) (string, error) {
	content, err := os.ReadFile(path)
	return fmt.Sprintf("%.8x", sha256.Sum256(content)), err
}
