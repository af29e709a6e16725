apiVersion: v2
name: skein
description: A distributed key-value store that speaks the Redis protocol
type: application
version: 0.2.0
appVersion: "0.2.0"
kubeVersion: ">=1.27.0-0"
