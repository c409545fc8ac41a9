// Package giveway throttles background work in favour of client traffic. A backlog can wait but a
// push cannot, so a worker pauses between steps while other sessions are active on the database. On
// an idle database it runs at full speed.
package giveway
