-- The lookup table does not change, so an ordinary join gives the same rows.
SELECT b.auction, b.bidder, b.price, b.dateTime, s.val FROM bid b JOIN side s ON b.auction % 10000 = s.k;
