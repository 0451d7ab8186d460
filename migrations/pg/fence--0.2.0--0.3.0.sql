\echo Use "ALTER EXTENSION fence UPDATE TO '0.3.0'" to load this file. \quit

-- Each object here is a copy of the one in sql/pg/, where it is explained.
