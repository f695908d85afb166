package cli

import (
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// latin transliterates name into Latin letters without accents: Дневник becomes Dnevnik, and Köln becomes Koln. It
// drops the letters of scripts that it doesn't know.
func latin(name string) string {
	var b strings.Builder
	for _, r := range norm.NFC.String(name) {
		if written, ok := inLatin(r); ok {
			b.WriteString(written)
			continue
		}
		for _, part := range norm.NFD.String(string(r)) {
			if written, ok := inLatin(part); ok {
				b.WriteString(written)
			} else if !unicode.IsLetter(part) && !unicode.IsMark(part) {
				b.WriteRune(part)
			}
		}
	}
	return b.String()
}

func inLatin(r rune) (written string, ok bool) {
	if r <= unicode.MaxASCII {
		return string(r), true
	}
	lower := unicode.ToLower(r)
	written, ok = letters[lower]
	if ok && lower != r && written != "" {
		written = strings.ToUpper(written[:1]) + written[1:]
	}
	return written, ok
}

// letters transliterates the letters that don't decompose into a Latin letter and an accent.
var letters = map[rune]string{
	'ß': "ss", 'æ': "ae", 'œ': "oe", 'ø': "o", 'ł': "l", 'đ': "d", 'ð': "d", 'þ': "th", 'ı': "i",

	'а': "a", 'б': "b", 'в': "v", 'г': "g", 'д': "d", 'е': "e", 'ж': "zh", 'з': "z", 'и': "i", 'й': "y", 'к': "k",
	'л': "l", 'м': "m", 'н': "n", 'о': "o", 'п': "p", 'р': "r", 'с': "s", 'т': "t", 'у': "u", 'ф': "f", 'х': "kh",
	'ц': "ts", 'ч': "ch", 'ш': "sh", 'щ': "shch", 'ъ': "", 'ы': "y", 'ь': "", 'э': "e", 'ю': "yu", 'я': "ya",
	'і': "i", 'є': "ye", 'ґ': "g", 'ђ': "dj", 'ј': "j", 'љ': "lj", 'њ': "nj", 'ћ': "c", 'џ': "dz",

	'α': "a", 'β': "v", 'γ': "g", 'δ': "d", 'ε': "e", 'ζ': "z", 'η': "i", 'θ': "th", 'ι': "i", 'κ': "k", 'λ': "l",
	'μ': "m", 'ν': "n", 'ξ': "x", 'ο': "o", 'π': "p", 'ρ': "r", 'σ': "s", 'ς': "s", 'τ': "t", 'υ': "y", 'φ': "f",
	'χ': "ch", 'ψ': "ps", 'ω': "o",
}
