CREATE TABLE plan(customer bigint PRIMARY KEY, daily_cents bigint NOT NULL);
CREATE TABLE account(customer bigint PRIMARY KEY, cents bigint NOT NULL);
INSERT INTO plan VALUES (7, 100);
INSERT INTO account VALUES (7, 1000);
