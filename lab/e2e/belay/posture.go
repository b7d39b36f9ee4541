package belay

// Posture is how the security of one node differs under the new version.
type Posture struct {
	Node                     string
	Worse, Better, Different []PostureChange
	Unknown                  []string
}

// PostureChange is one of these differences.
type PostureChange struct {
	Control, Effect string
}
