package backup

import "github.com/waltz-log/waltz/internal/archive/objectstore"

// Store keeps the objects of one backup.
type Store = objectstore.Store

// Folder returns the store in a folder. The first write creates the folder.
func Folder(dir string) Store { return objectstore.Folder(dir) }
