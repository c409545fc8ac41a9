# The schema is applied outside the chart.
database:
  existingSecret: queen-db-app
schema:
  mode: none
