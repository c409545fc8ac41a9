package schema

import "strings"

// split divides a file into its statements, without their comment lines. A statement ends with a line that ends in a
// semicolon, unless that is between two $$.
func split(text string) (statements []string) {
	var statement string
	for line := range strings.Lines(text) {
		quoted := strings.Count(statement, "$$")%2 == 1
		if !quoted && strings.HasPrefix(strings.TrimSpace(line), "--") {
			continue
		}
		statement = strings.TrimLeft(statement+line, " \n")
		if strings.HasSuffix(strings.TrimSpace(line), ";") && strings.Count(statement, "$$")%2 == 0 {
			statements, statement = append(statements, statement), ""
		}
	}
	if statement != "" {
		statements = append(statements, statement)
	}
	return statements
}
