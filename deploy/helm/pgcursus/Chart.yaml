apiVersion: v2
name: pgcursus
description: A message broker whose only state is a PostgreSQL database
type: application
version: 0.6.0
appVersion: "0.6.0"
