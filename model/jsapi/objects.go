package jsapi

// ObjectStorePrefix begins the name of the stream of an object store. The name of the bucket follows.
const ObjectStorePrefix = "OBJ_"

// KeyValuePrefix begins the name of the stream of a key-value bucket.
const KeyValuePrefix = "KV_"

// ChunksMissing is the description of error 10077 for the metadata of an object whose chunks are not all stored.
const ChunksMissing = "chunks of the object are missing, so its metadata was not stored; upload the object again"

// ObjectReplaced is the description of error 10077 for metadata that names the chunks of a version which was replaced or deleted.
const ObjectReplaced = "the object was replaced or deleted meanwhile, so its metadata was not stored; read the object's info again"
