apiVersion: v2
name: prometheus
description: A test chart with a StatefulSet that mounts selected keys of its ConfigMap
version: 1.0.0
