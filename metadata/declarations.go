package metadata

import "context"

const declarationsKey = "declarations"

// DeclarationsBytesMax is the size of the largest document. Its value is JSON, which has the document in base64.
const DeclarationsBytesMax = (ValueBytesMax - len(`{"document":""}`)) / 4 * 3

// declarations is what the services of a log have published. Only services and tools read the document.
type declarations struct {
	Document []byte `json:"document"`
}

// LoadDeclarations returns the document that the log's services have published. It is empty if there is none.
func LoadDeclarations(ctx context.Context, s Store) ([]byte, Version, error) {
	d, version, err := loadOr(ctx, s, declarationsKey, declarations{})
	return d.Document, version, err
}

// SaveDeclarations replaces that document if it still has a version. Otherwise the error is [ErrVersion].
func SaveDeclarations(ctx context.Context, s Store, document []byte, version Version) error {
	_, err := save(ctx, s, declarationsKey, declarations{document}, version)
	return err
}
