package tcp

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"weir/spec/gate"
	"weir/spec/ident"
	"weir/transport/mqttwire"
	"weir/transport/wire"
)

// The intake is that of a container with 256 MiB, and a device needs eight seconds for a picture.
const (
	fleetIntakeBytes = 13_000_000
	pictureBytes     = 1_000_000
	devicePieces     = 32
	deviceStep       = 250 * time.Millisecond
)

// counter is a handler that takes every message at once.
type counter struct {
	*recorder
	messages *atomic.Int64
}

func (c counter) Ops(_ ident.Conn, ops []wire.Op) { c.messages.Add(int64(len(ops))) }

func (c counter) Packets(_ ident.Conn, packets []mqttwire.Packet) {
	if packets[0].Type == mqttwire.PUBLISH {
		c.messages.Add(1)
	}
}

func (counter) Malformed(ident.Conn, *mqttwire.Failure) {}

// fleet is the clients of one intake.
type fleet struct {
	t        *testing.T
	intake   *Intake
	messages atomic.Int64
	senders  sync.WaitGroup
	// roundTrip is that of every client.
	roundTrip time.Duration
}

func newFleet(t *testing.T) *fleet {
	f := &fleet{t: t, intake: NewIntake(fleetIntakeBytes)}
	t.Cleanup(f.senders.Wait)
	return f
}

// send connects a client, which writes the pieces with a pause after each, and then leaves.
func (f *fleet) send(use func(*Conn), pieces [][]byte, pause time.Duration) {
	conn, client := NewPipe(1, counter{recorder: newRecorder(), messages: &f.messages}, time.Minute)
	use(conn)
	conn.UseIntake(f.intake, func(int) {})
	conn.claim.pace.roundTrip = f.roundTrip
	go conn.Serve()
	defer conn.Close(wire.ClientClosed, true)

	for _, piece := range pieces {
		if _, err := client.Write(piece); err != nil {
			f.t.Error(err)
			return
		}
		time.Sleep(pause)
	}
	time.Sleep(time.Nanosecond) // the clock moves once the connection has handled what it has read
}

func publishOf(bytes int) []byte {
	return fmt.Appendf(nil, "PUB s %d\r\n%s\r\n", bytes, make([]byte, bytes))
}

// startDevices starts slow senders of one picture each, one after each interval.
func (f *fleet) startDevices(n int, interval time.Duration) {
	picture := publishOf(pictureBytes)
	pieces := slices.Collect(slices.Chunk(picture, len(picture)/devicePieces+1))
	for i := range n {
		f.senders.Go(func() {
			time.Sleep(time.Duration(i) * interval)
			f.send(natsProtocol.use, pieces, deviceStep)
		})
	}
}

func TestFastClientDoesNotWaitForSlowOnes(t *testing.T) {
	chunk, picture := publishOf(128<<10), publishOf(pictureBytes)
	cases := []struct {
		name   string
		use    func(*Conn)
		pieces [][]byte
		pause  time.Duration
	}{
		{name: "chunks of an object", use: natsProtocol.use, pieces: slices.Repeat([][]byte{chunk}, 64)},
		{name: "messages as large as those of the devices", use: natsProtocol.use, pieces: slices.Repeat([][]byte{picture}, 8)},
		{name: "100 Mbit/s", use: natsProtocol.use, pieces: slices.Collect(slices.Chunk(slices.Repeat(picture, 2), 125_000)), pause: 10 * time.Millisecond},
		{name: "leaf connection", use: leafProtocol.use, pieces: slices.Repeat([][]byte{leafProtocol.stream}, 8)},
		{name: "MQTT", use: mqttProtocol.use, pieces: [][]byte{mqttProtocol.stream}},
	}
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.startDevices(60, 100*time.Millisecond)
		time.Sleep(4 * time.Second)

		for _, test := range cases {
			began := time.Now()
			f.send(test.use, test.pieces, test.pause)
			if waited := time.Since(began) - time.Duration(len(test.pieces))*test.pause; waited > time.Microsecond {
				t.Errorf("%s: the client has waited for %v", test.name, waited)
			}
		}
	})
}

// The devices are just as far away, so their trials in the express lane last longer too.
func TestFastClientThatIsFarAwayDoesNotWaitForSlowOnes(t *testing.T) {
	// TCP begins with ten segments, and doubles its window in each round trip.
	var windows [][]byte
	for rest, window := publishOf(pictureBytes), 14_000; len(rest) > 0; window *= 2 {
		n := min(window, len(rest))
		windows, rest = append(windows, rest[:n]), rest[n:]
	}

	for _, roundTrip := range []time.Duration{60 * time.Millisecond, 150 * time.Millisecond, farthestRoundTrip} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t)
			f.roundTrip = roundTrip
			f.startDevices(40, 200*time.Millisecond)
			time.Sleep(6 * time.Second)

			began := time.Now()
			f.send(natsProtocol.use, windows, roundTrip)
			if waited := time.Since(began) - time.Duration(len(windows))*roundTrip; waited > time.Microsecond {
				t.Errorf("with a round trip of %v, the client has waited for %v", roundTrip, waited)
			}
		})
	}
}

func TestFastClientKeepsItsPlaceAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.startDevices(60, 100*time.Millisecond)
		time.Sleep(4 * time.Second)

		picture := publishOf(pictureBytes)
		pieces := [][]byte{slices.Concat(picture, picture[:pictureBytes/2]), picture[pictureBytes/2:]}
		began := time.Now()
		f.send(natsProtocol.use, pieces, 2*expressSlack)
		if took := time.Since(began); took > 4*expressSlack+time.Microsecond {
			t.Errorf("two messages with two pauses of %v have taken %v", 2*expressSlack, took)
		}
	})
}

func TestSlowSenderOfAnySizeDoesNotWaitThroughTheWholeLine(t *testing.T) {
	cases := []struct {
		name     string
		bytes    int
		interval time.Duration // between two devices
	}{
		{name: "smaller, while devices keep coming", bytes: 128 << 10, interval: 100 * time.Millisecond},
		{name: "larger, behind a row of devices", bytes: pictureBytes + 1000},
	}
	for _, test := range cases {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t)
			f.startDevices(60, test.interval)
			time.Sleep(4 * time.Second)

			const pause = 2 * expressSlack // too long for the express lane
			message, began := publishOf(test.bytes), time.Now()
			f.send(natsProtocol.use, [][]byte{message[:2*earnestBytes], message[2*earnestBytes:]}, pause)
			if waited := time.Since(began) - 2*pause; waited > 4*stalledTurn {
				t.Errorf("%s: the client has waited for %v", test.name, waited)
			}
		})
	}
}

// These senders leave a third of each message behind in the express lane. Those bytes must not take the room in which the messages finish.
func TestSendersJustTooSlowForTheExpressLaneKeepTheirThroughput(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	const devices, interval, pause = 150, 30 * time.Millisecond, 25 * time.Millisecond
	const pictureTime = 20 * pause
	picture := publishOf(pictureBytes)
	pieces := slices.Collect(slices.Chunk(picture, len(picture)/int(pictureTime/pause)+1))
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		began := time.Now()
		for i := range devices {
			f.senders.Go(func() {
				time.Sleep(time.Duration(i) * interval)
				f.send(natsProtocol.use, pieces, pause)
			})
		}

		f.senders.Wait()
		const inLineAlone = (devices/(fleetIntakeBytes/pictureBytes) + 2) * pictureTime
		if took := time.Since(began); took > inLineAlone {
			t.Errorf("the messages have taken %v, and would take %v without the express lane", took, inLineAlone)
		}
	})
}

func TestSendersThatWereFastAndStallLeaveBoundedMemory(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	const devices, beforeStall = 100, pictureBytes * 9 / 10
	picture := publishOf(pictureBytes)
	pieces := [][]byte{picture, picture[:beforeStall], picture[beforeStall:]}
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		const pause = time.Minute
		for i := range devices {
			f.senders.Go(func() {
				time.Sleep(time.Duration(i) * time.Millisecond)
				f.send(natsProtocol.use, pieces, pause)
			})
		}

		time.Sleep(pause + 2*time.Second)
		f.intake.mu.Lock()
		defer f.intake.mu.Unlock()
		const bound = parkedLimits*fleetIntakeBytes + fleetIntakeBytes/expressShare
		if parked := f.intake.express.parked; parked < fleetIntakeBytes || parked > bound {
			t.Errorf("the senders that have fallen out of the express lane hold %d bytes", parked)
		}
	})
}

// The express lane must not become a way around the limit.
func TestSlowSendersAllFinishInBoundedMemory(t *testing.T) {
	gate.Only(t, "sends 600 MB")

	const devices = 300
	for name, interval := range map[string]time.Duration{"at once": 0, "one after the other": 25 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t)
				f.startDevices(devices, interval)

				// The line admits what fits the limit, and one more in each turn for as long as a picture takes.
				const pictureTime = devicePieces * deviceStep
				const lineBytes = fleetIntakeBytes + int(pictureTime/stalledTurn)*pictureBytes
				peak := 0
				for end := time.Now().Add(devices*stalledTurn + pictureTime); f.messages.Load() < devices; time.Sleep(10 * time.Millisecond) {
					if time.Now().After(end) {
						t.Fatalf("only %d messages have arrived", f.messages.Load())
					}
					peak = max(peak, f.intake.Bytes())
				}

				f.senders.Wait()
				synctest.Wait()
				if peak > lineBytes+fleetIntakeBytes/expressShare || f.intake.Bytes() != 0 {
					t.Errorf("up to %d bytes were claimed, and %d stay claimed", peak, f.intake.Bytes())
				}
			})
		})
	}
}

func TestSendersThatBeginFastAndStallLeaveBoundedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := NewIntake(intakeBytes)
		for range 50 {
			publish(t, in, natsProtocol, messageBytes/2)
			time.Sleep(expressSlack)
		}

		in.mu.Lock()
		defer in.mu.Unlock()
		if parked := in.express.parked; parked == 0 || parked > intakeBytes+messageBytes {
			t.Errorf("the senders that have fallen out of the express lane hold %d bytes", parked)
		}
	})
}
