apiVersion: v2
name: app
description: An ordinary chart with a checksum annotation. The files in ../programs select its program.
version: 0.1.0
