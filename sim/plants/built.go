package plants

// Built reports whether this binary carries the plants. Planted builds replace this file.
const Built = false

// Activate makes the plant, and no other, active in this process; nil ends that. It must not be called while a simulation runs.
// In an ordinary build, which has no plants, it does nothing.
func Activate(*Plant) {}

// Watch has a function called with the name of a plant, active or not, whenever the code asks for its switch; nil ends that. A run that never
// asks is the same with the plant. Like Activate, Watch must not be called while a simulation runs, and does nothing in an ordinary build.
func Watch(func(name string)) {}
