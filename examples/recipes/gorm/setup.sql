CREATE TABLE purchase(customer integer NOT NULL, cents integer NOT NULL);
CREATE TABLE invoice(customer integer PRIMARY KEY, cents integer NOT NULL);
INSERT INTO purchase VALUES (7, 100);

\set fence on
\getenv fence FENCE
\if :fence
SELECT fence.fence_protect('invoice', 'invoices', '["customer"]');
\endif
