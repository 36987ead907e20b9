application: orders.yaml
cases:
  - name: counts the orders of each shop every five seconds
    steps:
      - given: {orders: [{shop: 1}, {shop: 2}, {shop: 1}]}
      - processing_time: +4s
      - expect: {totals: []}
      - processing_time: +1s
      - expect: {totals: [{shop: 1, orders: 2}, {shop: 2, orders: 1}]}
