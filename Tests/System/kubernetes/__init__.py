"""The operator on a real Kubernetes control plane that is stored in Skein, with a kubelet of ours. It needs root."""
