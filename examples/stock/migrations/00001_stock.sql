-- +goose Up
CREATE TABLE items (item bigint PRIMARY KEY, quantity bigint NOT NULL CHECK (quantity >= 0));
CREATE TABLE orders (id bigint PRIMARY KEY, item bigint NOT NULL, quantity bigint NOT NULL);
