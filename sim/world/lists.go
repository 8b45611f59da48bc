package world

// ListFallback returns the cause of the first fallback that any server has counted for a consumer that reads a bucket, or "".
func (w *World) ListFallback(consumer string) string { return w.listFallbacks[consumer] }

func (w *World) noteListFallback(consumer, cause string) {
	if w.listFallbacks == nil {
		w.listFallbacks = map[string]string{}
	}
	if w.listFallbacks[consumer] == "" {
		w.listFallbacks[consumer] = cause
	}
}
