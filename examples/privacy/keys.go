package privacy

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"database/sql"
	"errors"
)

// Keys has a key for each person. Its database is not that of the service, because no rebuild can bring keys back. The
// statements are for SQLite. On PostgreSQL, the type of the key is bytea.
type Keys struct{ DB *sql.DB }

// CreateKeys creates the table of Keys.
const CreateKeys = `CREATE TABLE person_keys (person BIGINT PRIMARY KEY, secret BLOB)`

// ErrErased means that a person's key was destroyed.
var ErrErased = errors.New("this person's data was erased")

// Seal encrypts a text with the key of a person, and makes that key if there has never been one.
func (k Keys) Seal(ctx context.Context, person int64, text string) ([]byte, error) {
	secret := make([]byte, 32)
	_, _ = rand.Read(secret) // it never fails
	if _, err := k.DB.ExecContext(ctx, `INSERT INTO person_keys VALUES ($1, $2) ON CONFLICT DO NOTHING`, person, secret); err != nil {
		return nil, err
	}
	aead, err := k.cipher(ctx, person)
	if err != nil {
		return nil, err
	}
	return aead.Seal(nil, nil, []byte(text), nil), nil
}

// Unseal returns the text, or ErrErased.
func (k Keys) Unseal(ctx context.Context, person int64, sealed []byte) (string, error) {
	aead, err := k.cipher(ctx, person)
	if err != nil {
		return "", err
	}
	text, err := aead.Open(nil, nil, sealed, nil)
	return string(text), err
}

// Erase destroys the key. The row stays, so that an erased person is not taken for a lost key.
func (k Keys) Erase(ctx context.Context, person int64) error {
	_, err := k.DB.ExecContext(ctx, `INSERT INTO person_keys VALUES ($1, NULL) ON CONFLICT (person) DO UPDATE SET secret = NULL`, person)
	return err
}

func (k Keys) cipher(ctx context.Context, person int64) (cipher.AEAD, error) {
	var secret []byte
	if err := k.DB.QueryRowContext(ctx, `SELECT secret FROM person_keys WHERE person = $1`, person).Scan(&secret); err != nil {
		return nil, err
	}
	if secret == nil {
		return nil, ErrErased
	}
	block, err := aes.NewCipher(secret)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
