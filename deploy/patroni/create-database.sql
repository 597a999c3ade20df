-- The database and its owner. Patroni runs this file with psql when it creates the cluster of compose.yaml.
\getenv password PGCURSUS_DB_PASSWORD
CREATE ROLE pgcursus LOGIN CREATEROLE PASSWORD :'password';
CREATE DATABASE pgcursus OWNER pgcursus;
