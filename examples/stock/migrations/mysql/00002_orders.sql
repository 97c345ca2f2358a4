-- +goose NO TRANSACTION
-- +goose Up
-- The collation compares text byte by byte, as locks do. MariaDB and MySQL each read their own comment.
CREATE TABLE IF NOT EXISTS orders (
    partition_no int          NOT NULL,
    id           bigint       NOT NULL COMMENT 'the transaction''s',
    item         bigint       NOT NULL,
    quantity     bigint       NOT NULL,
    customer     varchar(100) NOT NULL,
    PRIMARY KEY (partition_no, id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 /*M! COLLATE=utf8mb4_nopad_bin */ /*!80017 COLLATE=utf8mb4_0900_bin */;

-- +goose Down
DROP TABLE IF EXISTS orders;
