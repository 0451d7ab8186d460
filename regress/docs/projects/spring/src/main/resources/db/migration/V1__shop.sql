CREATE TABLE invoice(id uuid DEFAULT gen_random_uuid() PRIMARY KEY, cents bigint, replica bigint, run int);
CREATE TABLE receipt(id bigint PRIMARY KEY, cents bigint);
CREATE TABLE relay(replica bigint);
CREATE TABLE reminder(replica bigint);
CREATE TABLE shedlock(name text PRIMARY KEY, lock_until timestamp, locked_at timestamp, locked_by text);
