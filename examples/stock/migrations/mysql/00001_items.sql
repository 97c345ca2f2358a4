-- +goose NO TRANSACTION
-- +goose Up
-- The collation compares text byte by byte, as locks do. MariaDB and MySQL each read their own comment.
CREATE TABLE IF NOT EXISTS items (
    item     bigint NOT NULL PRIMARY KEY,
    quantity bigint NOT NULL CHECK (quantity >= 0)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 /*M! COLLATE=utf8mb4_nopad_bin */ /*!80017 COLLATE=utf8mb4_0900_bin */;

-- +goose Down
DROP TABLE IF EXISTS items;
