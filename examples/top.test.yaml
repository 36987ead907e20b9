application: top.sql
cases:
  - name: finds the top bid of each minute
    given: {bids: [{id: 1}, {id: 27}, {id: 28}, {id: 60}]}
    expect:
      result:
        - {window_start: 2026-01-01 12:00:00, bids: 3, top_bid: 999}
        - {window_start: 2026-01-01 12:01:00, bids: 1, top_bid: 220}
