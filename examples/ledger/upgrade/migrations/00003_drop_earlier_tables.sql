-- +goose Up
DROP TABLE IF EXISTS account;
DROP TABLE IF EXISTS earlier_entry;
DROP TABLE IF EXISTS posting;
DROP TABLE IF EXISTS crossing;
