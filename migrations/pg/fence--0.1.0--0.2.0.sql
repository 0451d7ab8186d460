\echo Use "ALTER EXTENSION fence UPDATE TO '0.2.0'" to load this file. \quit

-- 0.2.0 has the same SQL objects as 0.1.0. See ../README.md before changing sql/pg/.
