name: orders
code: orders.sql
properties:
  input: {rate: 100}
autoscaling: {max: 4, max_lag: 30s}
snapshots: {schedule: "0 * * * *", keep: 24}
