-- split_part counts from 1, and SPLIT_INDEX from 0.
SELECT auction, bidder, price, channel, split_part(url, '/', 4), split_part(url, '/', 5), split_part(url, '/', 6) FROM bid;
