package auth

import (
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"slices"
	"strings"
)

// NewCertificate extracts the identity from the certificates that the other side has sent, its own first.
func NewCertificate(sent []*x509.Certificate) *Certificate {
	own := sent[0]
	c := &Certificate{Names: slices.Concat(own.EmailAddresses, own.DNSNames)}
	for _, u := range own.URIs {
		c.Names = append(c.Names, u.String())
	}
	text := own.Subject.ToRDNSequence().String()
	var parts pkix.RDNSequence
	if _, err := asn1.Unmarshal(own.RawSubject, &parts); err == nil {
		c.Subject = distinguishedName(parts)
		if domain := domainOf(parts); domain != "" {
			c.Texts = append(c.Texts, text+","+domain)
		}
	}
	c.Texts = append(c.Texts, text)
	for _, s := range sent {
		c.Peers = append(c.Peers, PeerCertificate{Subject: s.Subject.String(), KeySum: hexSum(s.RawSubjectPublicKeyInfo), Sum: hexSum(s.Raw)})
	}
	return c
}

// domainComponent is the OID of the DC attribute.
const domainComponent = "0.9.2342.19200300.100.1.25"

// attributeNames are the short names of the attributes that users can be named by.
var attributeNames = map[string]string{
	"2.5.4.3": "CN", "2.5.4.5": "SERIALNUMBER", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O",
	"2.5.4.11": "OU", "2.5.4.17": "POSTALCODE", domainComponent: "DC",
}

// distinguishedName converts a subject to string order, the reverse of the certificate's. It returns nil for unknown attributes.
func distinguishedName(parts pkix.RDNSequence) (name Name) {
	for _, part := range slices.Backward(parts) {
		var attributes []Attribute
		for _, a := range part {
			value, ok := a.Value.(string)
			short := attributeNames[a.Type.String()]
			if !ok || short == "" {
				return nil
			}
			attributes = append(attributes, Attribute{Type: short, Value: value})
		}
		if len(attributes) > 0 {
			name = append(name, attributes)
		}
	}
	return name
}

// domainOf formats the DC attributes in certificate order.
func domainOf(parts pkix.RDNSequence) string {
	var list []string
	for _, part := range parts {
		for _, a := range part {
			if value, ok := a.Value.(string); ok && a.Type.String() == domainComponent {
				list = append(list, "DC="+value)
			}
		}
	}
	return strings.Join(list, ",")
}

func hexSum(data []byte) string {
	s := sha256.Sum256(data)
	return hex.EncodeToString(s[:])
}
