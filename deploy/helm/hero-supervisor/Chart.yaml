apiVersion: v2
name: hero-supervisor
description: Disposable Hero Supervisor nodes on an existing PostgreSQL database
type: application
version: 0.7.0
appVersion: "0.7.0"
