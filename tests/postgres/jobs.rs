//! `bellwether once` with its records in PostgreSQL.
