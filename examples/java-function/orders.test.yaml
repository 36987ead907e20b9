application: orders.sql
cases:
  - name: masks an address, and hides an invalid one
    given:
      orders:
        - {email: ann@example.com, amount: 30}
        - {email: nobody, amount: 5}
        - {email: ann@example.com, amount: 12}
    expect:
      result:
        - {customer: "a***@example.com", total: 42}
        - {customer: null, total: 5}
