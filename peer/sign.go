package peer

// signPrefix keeps these signatures apart from those that libp2p makes with the same key.
const signPrefix = "shoal signed\x00"

// Sign signs a message with this host's key.
func (h *Host) Sign(message []byte) []byte {
	signature, _ := h.identity.key.Sign(append([]byte(signPrefix), message...)) // never fails for Ed25519
	return signature
}

// Signed reports whether a signature is the one that a peer's Sign returns for a message.
func Signed(peerID string, message, signature []byte) bool {
	id, err := parsePeer(peerID)
	if err != nil {
		return false
	}
	key, err := id.ExtractPublicKey()
	if err != nil {
		return false
	}
	ok, err := key.Verify(append([]byte(signPrefix), message...), signature)
	return ok && err == nil
}
