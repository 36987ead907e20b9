# Each query reads one person, one auction and three bids.
cases:
  - name: gen
    application: gen.sql
    given: {events: events.jsonl}
    expect: {results: []}
  - name: q0
    application: q0.sql
    given: {events: events.jsonl}
    expect: {results: [{price: 1000}, {price: 2000000}, {price: 20000}]}
  - name: q1
    application: q1.sql
    given: {events: events.jsonl}
    expect: {results: [{price: 908}, {price: 1816000}, {price: 18160}]}
  - name: q2
    application: q2.sql
    given: {events: events.jsonl}
    expect: {results: [{auction: 123, price: 1000}, {auction: 123, price: 2000000}]}
  - name: q3
    application: q3.sql
    given: {events: events.jsonl}
    expect: {results: [{name: Ada, state: OR, id: 123}]}
  - name: q4
    application: q4.sql
    given: {events: events.jsonl}
    expect: {results: [{category: 10, avg_final: 2000000}]}
  - name: q5
    application: q5.sql
    given: {events: events.jsonl}
    expect: {results: [{auction: 123, num: 2}, {auction: 123, num: 2}, {auction: 123, num: 2}, {auction: 123, num: 2}, {auction: 123, num: 2}]}
  - name: q6
    application: q6.sql
    given: {events: events.jsonl}
    expect: {results: [{seller: 1, avg_price: 2000000}]}
  - name: q7
    application: q7.sql
    given: {events: events.jsonl}
    expect: {results: [{auction: 123, price: 2000000}]}
  - name: q8
    application: q8.sql
    given: {events: events.jsonl}
    expect: {results: [{name: Ada, starttime: 2026-01-01 12:00:00}]}
  - name: q9
    application: q9.sql
    given: {events: events.jsonl}
    expect: {results: [{itemName: lamp, price: 2000000}]}
  - name: q10
    application: q10.sql
    given: {events: events.jsonl}
    expect: {results: [{dt: 2026-01-01, hm: "12:00"}, {dt: 2026-01-01, hm: "12:00"}, {dt: 2026-01-01, hm: "12:00"}]}
  - name: q11
    application: q11.sql
    given: {events: events.jsonl}
    expect: {results: [{bidder: 1, bid_count: 2}, {bidder: 2, bid_count: 1}]}
  - name: q12
    application: q12.sql
    given: {events: events.jsonl}
    steps: [{processing_time: +10s}]
    expect: {results: [{bidder: 1, bid_count: 2}, {bidder: 2, bid_count: 1}]}
  - name: q13
    application: q13.sql
    given: {events: events.jsonl, side: [{k: 124, val: rare}]}
    expect: {results: [{price: 20000, val: rare}]}
  - name: q14
    application: q14.sql
    given: {events: events.jsonl}
    expect: {results: [{price: 1816000, bidTimeType: dayTime, c_counts: 2}]}
  - name: q15
    application: q15.sql
    given: {events: events.jsonl}
    expect: {results: [{total_bids: 3, rank1_bids: 1, total_bidders: 2, total_auctions: 2}]}
  - name: q16
    application: q16.sql
    given: {events: events.jsonl}
    expect: {results: [{channel: Apple, total_bids: 1}, {channel: web, total_bids: 2}]}
  - name: q17
    application: q17.sql
    given: {events: events.jsonl}
    expect: {results: [{auction: 123, avg_price: 1000500}, {auction: 124, avg_price: 20000}]}
  - name: q18
    application: q18.sql
    given: {events: events.jsonl}
    expect: {results: [{bidder: 1, price: 2000000}, {bidder: 2, price: 20000}]}
  - name: q19
    application: q19.sql
    given: {events: events.jsonl}
    expect: {results: [{price: 2000000, rank_number: 1}, {price: 1000, rank_number: 2}, {price: 20000, rank_number: 1}]}
  - name: q20
    application: q20.sql
    given: {events: events.jsonl}
    expect: {results: [{itemName: lamp, price: 1000}, {itemName: lamp, price: 2000000}]}
  - name: q21
    application: q21.sql
    given: {events: events.jsonl}
    expect: {results: [{channel: Apple, channel_id: 0}, {channel: web, channel_id: 7}]}
  - name: q22
    application: q22.sql
    given: {events: events.jsonl}
    expect: {results: [{dir1: a, dir2: b}, {dir1: d, dir2: e}, {dir1: g, dir2: h}]}
  - name: q23
    application: q23.sql
    given: {events: events.jsonl}
    expect: {results: [{name: Ada, itemName: lamp, price: 1000}, {name: Ada, itemName: lamp, price: 2000000}]}
  - name: hot_items
    application: hot_items.sql
    given:
      events:
        - {event_type: 2, bid: {auction: 123, dateTime: 2026-01-01 12:00:02}}
        - {event_type: 2, bid: {auction: 123, dateTime: 2026-01-01 12:00:03}}
        - {event_type: 2, bid: {auction: 124, dateTime: 2026-01-01 12:00:03}}
    expect: {result: [{auction: 123, bids: 2}, {auction: 123, bids: 2}, {auction: 123, bids: 2}, {auction: 123, bids: 2}, {auction: 123, bids: 2}]}
