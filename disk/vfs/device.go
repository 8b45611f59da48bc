package vfs

// DeviceReader is a File that can be read past the cache of the operating system. A cached copy hides that the device has lost the data.
type DeviceReader interface {
	// ReadDeviceAt is ReadAt, but takes the bytes from the device as far as the system allows. It first writes back what is unsynced.
	// If that fails, so may the read, and the next Sync still reports the failure.
	ReadDeviceAt(p []byte, off int64) (int, error)
}

// FromDevice returns f with ReadDeviceAt in the place of ReadAt if f is a DeviceReader, and f itself otherwise.
func FromDevice(f File) File {
	if d, ok := f.(DeviceReader); ok {
		return deviceFile{File: f, device: d}
	}
	return f
}

type deviceFile struct {
	File
	device DeviceReader
}

// ReadAt implements File.
func (f deviceFile) ReadAt(p []byte, off int64) (int, error) { return f.device.ReadDeviceAt(p, off) }
