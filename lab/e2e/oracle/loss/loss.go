// Package loss stands apart from the oracle, so that a reader of reports need not compile Kubernetes' client.
package loss

// Object is one entry of Belay's list of what a way back set aside.
type Object struct {
	Resource  string `json:"resource"`
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// Change is what the abandoned version had done: created, changed,
	// deleted, or came-and-went (made and deleted again), which may be left out.
	Change string `json:"change"`
	// By is who wrote it: user or system.
	By string `json:"by,omitempty"`
}
