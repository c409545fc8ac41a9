# Only the required values.
database:
  existingSecret: queen-db-app
