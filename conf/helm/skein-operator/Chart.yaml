apiVersion: v2
name: skein-operator
description: Runs Skein clusters that SkeinCluster resources describe
type: application
version: 0.2.0
appVersion: "0.2.0"
kubeVersion: ">=1.30.0-0"
