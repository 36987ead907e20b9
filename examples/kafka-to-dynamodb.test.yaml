application: kafka-to-dynamodb.sql
cases:
  - name: a player overtakes the leader
    steps:
      - given:
          scores:
            - {game: chess, player: ada, points: 30}
            - {game: chess, player: bob, points: 20}
      - expect: {leaderboard: [{place: 1, player: ada}, {place: 2, player: bob}]}
      - given: {scores: [{game: chess, player: bob, points: 15}]}
    expect:
      leaderboard:
        - {game: chess, place: 1, player: bob, total: 35}
        - {game: chess, place: 2, player: ada, total: 30}
