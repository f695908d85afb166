package track

import (
	"bufio"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"math"
	"math/bits"
	"strconv"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// An event file is a sequence of TFRecords, each with one Event in protobuf. These are the fields that Shoal uses, by
// message.
const (
	eventTime, eventStep, eventVersion, eventSummary  = 1, 2, 3, 5
	summaryValue                                      = 1
	valueTag, valueScalar, valueTensor, valueMetadata = 1, 2, 8, 9
	metadataPlugin                                    = 1
	pluginName, pluginContent                         = 1, 2
	tensorType, tensorString                          = 1, 8
	hparamsSession                                    = 3
	sessionParams                                     = 1
	entryKey, entryValue                              = 1, 2
	paramNumber, paramString                          = 2, 3
)

const (
	typeString = 7 // a value of tensorType
	hparamsTag = "_hparams_/session_start_info"
	maxEvent   = 16 << 20 // bytes
)

// message is an encoded protobuf message. Most methods append a field.
type message []byte

func (m message) nested(field protowire.Number, v message) message {
	return protowire.AppendBytes(protowire.AppendTag(m, field, protowire.BytesType), v)
}

func (m message) text(field protowire.Number, v string) message { return m.nested(field, message(v)) }

func (m message) integer(field protowire.Number, v int) message {
	return protowire.AppendVarint(protowire.AppendTag(m, field, protowire.VarintType), uint64(v))
}

func (m message) float(field protowire.Number, v float32) message {
	return protowire.AppendFixed32(protowire.AppendTag(m, field, protowire.Fixed32Type), math.Float32bits(v))
}

func (m message) double(field protowire.Number, v float64) message {
	return protowire.AppendFixed64(protowire.AppendTag(m, field, protowire.Fixed64Type), math.Float64bits(v))
}

// get returns the encoded value of a field, without any length prefix, or nil.
func (m message) get(field protowire.Number) message {
	for len(m) > 0 {
		number, kind, size := protowire.ConsumeField(m)
		if size < 0 {
			break
		}
		if number == field {
			value := m[protowire.SizeTag(number):size]
			if kind == protowire.BytesType {
				value, _ = protowire.ConsumeBytes(value)
			}
			return value
		}
		m = m[size:]
	}
	return nil
}

func event(at time.Time) message { return message{}.double(eventTime, float64(at.UnixMicro())/1e6) }

func versionEvent() message { return event(time.Now()).text(eventVersion, "brain.Event:2") }

func summaryEvent(at time.Time, step int, value message) message {
	return event(at).integer(eventStep, step).nested(eventSummary, message{}.nested(summaryValue, value))
}

func scalarEvent(p point) message {
	return summaryEvent(p.at, p.step, message{}.text(valueTag, p.series).float(valueScalar, float32(p.value)))
}

// pluginValue begins a value for one of TensorBoard's plugins.
func pluginValue(tag, plugin string, content message) message {
	data := message{}.text(pluginName, plugin).nested(pluginContent, content)
	return message{}.text(valueTag, tag).nested(valueMetadata, message{}.nested(metadataPlugin, data))
}

func textEvent(tag string, step int, markdown string) message {
	tensor := message{}.integer(tensorType, typeString).text(tensorString, markdown)
	return summaryEvent(time.Now(), step, pluginValue(tag, "text", nil).nested(valueTensor, tensor))
}

func hparamsEvent(params map[string]string) message {
	var session message
	for _, key := range sortedKeys(params) {
		value := message{}.text(paramString, params[key])
		if x, err := strconv.ParseFloat(params[key], 64); err == nil && math.Abs(x) < 1<<53 {
			value = message{}.double(paramNumber, x)
		}
		session = session.nested(sessionParams, message{}.text(entryKey, key).nested(entryValue, value))
	}
	return summaryEvent(time.Now(), 0, pluginValue(hparamsTag, "hparams", message{}.nested(hparamsSession, session)))
}

// position returns the series and the step of an event.
func position(event message) (series string, step int) {
	n, _ := protowire.ConsumeVarint(event.get(eventStep))
	return string(event.get(eventSummary).get(summaryValue).get(valueTag)), int(n)
}

// checksum is TFRecord's masked CRC-32C.
func checksum(b []byte) uint32 {
	return bits.RotateLeft32(crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)), 17) + 0xa282ead8
}

// appendRecord appends an event's length and the event, each followed by its checksum.
func appendRecord(b []byte, event message) []byte {
	for _, part := range [][]byte{binary.LittleEndian.AppendUint64(nil, uint64(len(event))), event} {
		b = binary.LittleEndian.AppendUint32(append(b, part...), checksum(part))
	}
	return b
}

// readRecords calls f for each event. Like TensorBoard, it stops at a record that is cut off or damaged.
func readRecords(file io.Reader, f func(event message)) error {
	r := bufio.NewReader(file)
	for {
		length, err := readChecked(r, 8)
		if length == nil || binary.LittleEndian.Uint64(length) > maxEvent {
			return err
		}
		event, err := readChecked(r, binary.LittleEndian.Uint64(length))
		if event == nil {
			return err
		}
		f(event)
	}
}

// readChecked reads n bytes and their checksum. It returns nil if they are incomplete or don't match.
func readChecked(r io.Reader, n uint64) ([]byte, error) {
	b := make([]byte, n+4)
	_, err := io.ReadFull(r, b)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, nil
	}
	if err != nil || binary.LittleEndian.Uint32(b[n:]) != checksum(b[:n]) {
		return nil, err
	}
	return b[:n], nil
}
